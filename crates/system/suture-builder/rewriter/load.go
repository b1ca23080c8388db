package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"sort"
	"strings"
)

var positions = token.NewFileSet()

// A listed package is what `go list` prints.
type listed struct {
	ImportPath, Name, Dir     string
	GoFiles, CgoFiles, SFiles []string
	Deps                      []string
	ImportMap                 map[string]string
	// These are for the compiler's verdicts.
	Export          string
	CompiledGoFiles []string
	Standard        bool
	Module          *struct{ GoVersion string }
}

// A catalog has what the old and the fixed program share.
type catalog struct {
	*request
	packages map[string]*listed
	// linked has the packages of the fixed program, each after its imports.
	linked      []*listed
	directories map[string]bool
	untouched   map[string]*unit
}

// A program checks the types of its packages on demand.
type program struct {
	*catalog
	isOld bool
	units map[string]*unit
}

// A unit is one package with its types.
type unit struct {
	*listed
	*types.Info
	program *program
	files   []*source
	types   *types.Package
	// fault is its first type error.
	fault error
}

type source struct {
	*unit
	path, text string
	tree       *ast.File
}

func load(r *request) (old, fixed *program) {
	all := &catalog{r, map[string]*listed{}, nil, map[string]bool{}, map[string]*unit{}}
	for path := range r.Before {
		all.directories[filepath.Dir(path)] = true
	}
	all.linked = all.list(r.Packages...)
	return &program{all, true, map[string]*unit{}}, &program{all, false, map[string]*unit{}}
}

func (c *catalog) list(paths ...string) (found []*listed) {
	command := exec.Command("go", "list", "-e", "-deps", "-json", "-buildvcs=false", "-tags="+c.Tags)
	command.Args = append(append(append(command.Args, c.Flags...), "--"), paths...)
	command.Stderr = os.Stderr
	printed, err := command.Output()
	check(err)
	for stream := json.NewDecoder(bytes.NewReader(printed)); stream.More(); {
		one := new(listed)
		check(stream.Decode(one))
		if real, err := filepath.EvalSymlinks(one.Dir); err == nil {
			one.Dir = real
		}
		c.packages[one.ImportPath], found = one, append(found, one)
	}
	return found
}

// reaches reports whether the package or one of its dependencies is wanted.
func (c *catalog) reaches(from *listed, wanted func(*listed) bool) bool {
	for _, path := range from.Deps {
		if dependency := c.packages[path]; dependency != nil && wanted(dependency) {
			return true
		}
	}
	return wanted(from)
}

func (c *catalog) isChanged(one *listed) bool { return c.directories[one.Dir] }

func (p *program) changed() (found []*unit) {
	for _, one := range p.linked {
		if p.isChanged(one) {
			found = append(found, p.unit(one.ImportPath))
		}
	}
	return found
}

// users returns a package and all that import it.
func (p *program) users(path string) (found []*unit) {
	for _, one := range p.linked {
		if p.reaches(one, func(other *listed) bool { return other.ImportPath == path }) {
			found = append(found, p.unit(one.ImportPath))
		}
	}
	return found
}

// Import implements types.Importer.
func (u *unit) Import(path string) (*types.Package, error) {
	if path == "unsafe" {
		return types.Unsafe, nil
	}
	if vendored := u.ImportMap[path]; vendored != "" {
		path = vendored
	}
	// The fix may have removed the last import of a package.
	if u.program.packages[path] == nil {
		u.program.list(path)
	}
	if u.program.packages[path] == nil {
		return nil, fmt.Errorf("there is no package %s", path)
	}
	return u.program.unit(path).types, nil
}

func (p *program) unit(path string) *unit {
	known, isTouched := p.untouched, p.reaches(p.packages[path], p.isChanged)
	if isTouched {
		known = p.units
	}
	if known[path] != nil {
		return known[path]
	}
	u := &unit{listed: p.packages[path], program: p}
	known[path] = u
	// The check of surfaces reads only the changed packages.
	hasBodies := isTouched && (p.Cache == "" || p.isChanged(u.listed))
	if hasBodies {
		u.Info = &types.Info{
			Types: map[ast.Expr]types.TypeAndValue{}, Instances: map[*ast.Ident]types.Instance{},
			Defs: map[*ast.Ident]types.Object{}, Uses: map[*ast.Ident]types.Object{},
		}
	}
	checker := types.Config{Importer: u, IgnoreFuncBodies: !hasBodies, FakeImportC: true, Error: func(error) {}}
	u.types, u.fault = checker.Check(path, positions, u.parse(), u.Info)
	return u
}

func (u *unit) parse() (trees []*ast.File) {
	var paths []string
	for _, name := range append(append([]string{}, u.GoFiles...), u.CgoFiles...) {
		path := filepath.Join(u.Dir, name)
		if _, isChanged := u.program.Before[path]; !isChanged || !u.program.isOld {
			paths = append(paths, path)
		}
	}
	for path := range u.program.Before {
		if u.program.isOld && filepath.Dir(path) == u.Dir && u.program.wasBuilt(path) {
			paths = append(paths, path)
		}
	}
	sort.Strings(paths)
	for _, path := range paths {
		text, isChanged := u.program.Before[path]
		if !isChanged || !u.program.isOld {
			content, err := os.ReadFile(path)
			check(err)
			text = string(content)
		}
		if text != "" {
			tree, err := parser.ParseFile(positions, path, text, parser.SkipObjectResolution)
			check(err)
			u.files, trees = append(u.files, &source{u, path, text, tree}), append(trees, tree)
		}
	}
	return trees
}

// wasBuilt reports whether the old build has a file that the fix changes or removes. `go list` sees only the fixed tree.
func (r *request) wasBuilt(path string) bool {
	context := build.Default
	context.BuildTags = strings.FieldsFunc(r.Tags, func(letter rune) bool { return letter == ',' || letter == ' ' })
	context.OpenFile = func(string) (io.ReadCloser, error) { return io.NopCloser(strings.NewReader(r.Before[path])), nil }
	matches, err := context.MatchFile(filepath.Split(path))
	return (matches || err != nil) && !strings.HasSuffix(path, "_test.go")
}

// symbol returns the linker's name for a declaration.
func (u *unit) symbol(name string) string {
	if u.Name == "main" {
		return "main." + name
	}
	return u.ImportPath + "." + name
}

// A place is a node with its ancestors, the file first.
type place struct {
	*source
	nodes []ast.Node
}

// up returns the node, its parent, and so on.
func (p place) up(steps int) ast.Node {
	if steps >= len(p.nodes) {
		return nil
	}
	return p.nodes[len(p.nodes)-1-steps]
}

func (p place) String() string {
	return fmt.Sprintf("%s:%d", filepath.Base(p.path), positions.Position(p.up(0).Pos()).Line)
}

// walk visits each node of the packages, until the first error.
func walk(units []*unit, visit func(place) error) (err error) {
	for _, u := range units {
		for _, file := range u.files {
			at := place{source: file}
			ast.Inspect(file.tree, func(node ast.Node) bool {
				if node == nil {
					at.nodes = at.nodes[:len(at.nodes)-1]
				} else if at.nodes = append(at.nodes, node); err == nil {
					err = visit(at)
				}
				return true
			})
		}
	}
	return err
}
