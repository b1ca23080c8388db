package main

import (
	"crypto/sha256"
	"fmt"
	"go/ast"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
)

// verdicts are what the compiler has decided about the functions of a package, by FILE:LINE.
// Without any, the package doesn't compile, and every function counts as inlined.
type verdicts struct {
	inlined map[string][]string
	// leaks has the column too.
	leaks map[string][]string
}

var verdictLine = regexp.MustCompile(`(?m)([^/\s:]+:\d+)(:\d+)?(?:\[.*\])?: (can inline|leaking param|moved to heap|mutates param|calls param)(.*)$`)

// askCompiler compiles one version of a package against the fixed versions of its imports.
func (r *request) askCompiler(u *unit) *verdicts {
	var imports strings.Builder
	for name, path := range u.ImportMap {
		fmt.Fprintf(&imports, "importmap %s=%s\n", name, path)
	}
	for _, imported := range u.types.Imports() {
		r.addExport(&imports, u.program, imported.Path())
	}
	files := map[string]string{}
	for _, file := range u.files {
		files[filepath.Base(file.path)] = strings.ReplaceAll(file.text, "//go:embed ", "// ")
	}
	for _, name := range u.CgoFiles {
		delete(files, name)
	}
	for index, path := range u.CompiledGoFiles {
		if text, err := os.ReadFile(path); err == nil && filepath.IsAbs(path) {
			files[fmt.Sprintf("_cgo_%d.go", index)] = string(text)
			r.addExport(&imports, u.program, "runtime/cgo", "syscall")
		}
	}
	// One trial after another has mostly the same packages.
	directory := filepath.Join(r.Cache, fmt.Sprintf("%x", sha256.Sum256([]byte(fmt.Sprint(u.ImportPath, files, sorted(imports.String()))))))
	printed, err := os.ReadFile(directory + ".txt")
	if err != nil {
		if printed, err = compile(u, directory, imports.String(), files); err != nil {
			return &verdicts{}
		}
		check(os.WriteFile(directory+".txt", printed, 0o644))
	}
	found := &verdicts{map[string][]string{}, map[string][]string{}}
	for _, match := range verdictLine.FindAllStringSubmatch(string(printed), -1) {
		if line, column, kind, rest := match[1], match[2], match[3], match[4]; kind == "can inline" {
			found.inlined[line] = append(found.inlined[line], strings.TrimSpace(rest))
		} else {
			found.leaks[line+column] = append(found.leaks[line+column], kind+rest)
		}
	}
	return found
}

func (r *request) addExport(imports *strings.Builder, in *program, paths ...string) {
	for _, path := range paths {
		if one := in.packages[path]; one != nil && one.Export != "" {
			fmt.Fprintf(imports, "packagefile %s=%s\n", path, one.Export)
		}
	}
}

func sorted(lines string) map[string]bool {
	all := map[string]bool{}
	for _, line := range strings.Split(lines, "\n") {
		all[line] = true
	}
	return all
}

func compile(u *unit, directory, imports string, files map[string]string) ([]byte, error) {
	check(os.MkdirAll(directory, 0o755))
	defer os.RemoveAll(directory)
	check(os.WriteFile(filepath.Join(directory, "imports"), []byte(imports), 0o644))
	command := exec.Command("go", "tool", "compile", "-m", "-dwarf=false", "-p", u.ImportPath, "-importcfg", "imports", "-o", "out.o")
	if u.Standard {
		command.Args = append(command.Args, "-std")
	} else if u.Module != nil {
		language := minor(u.Module.GoVersion)
		// Shadow fields need generics.
		if language < 18 {
			language = 18
		}
		command.Args = append(command.Args, fmt.Sprintf("-lang=go1.%d", language))
	}
	// Since then, a caller doesn't copy a string for a callee that only reads its bytes.
	if minor(toolchain) >= 22 {
		command.Args = append(command.Args, "-d=escapemutationscalls=1")
	}
	for name, text := range files {
		check(os.WriteFile(filepath.Join(directory, name), []byte(text), 0o644))
		command.Args = append(command.Args, "./"+name)
	}
	command.Dir = directory
	return command.CombinedOutput()
}

func minor(version string) (number int) {
	fmt.Sscanf(strings.TrimPrefix(version, "go"), "1.%d", &number)
	return number
}

func line(node ast.Node) string {
	position := positions.Position(node.Pos())
	return fmt.Sprintf("%s:%d", filepath.Base(position.Filename), position.Line)
}

func (v *verdicts) canInline(function *ast.FuncDecl) bool {
	for _, name := range append(v.inlined[line(function)], v.inlined[line(function.Name)]...) {
		if name == function.Name.Name || strings.HasSuffix(name, "."+function.Name.Name) {
			return true
		}
	}
	return v.inlined == nil
}

// leaksMore reports whether a function does something with a parameter that its old version doesn't.
func (v *verdicts) leaksMore(function *ast.FuncDecl, old *verdicts, before *ast.FuncDecl) bool {
	if old.leaks == nil || v.leaks == nil {
		return old.leaks != nil
	}
	was := old.ofParameters(before)
	for index, leaks := range v.ofParameters(function) {
		for leak := range leaks {
			isCovered := index < len(was) && (was[index][leak] || was[index]["leaking param: "] || was[index]["moved to heap: "])
			if !isCovered {
				return true
			}
		}
	}
	return false
}

// ofParameters returns the verdicts for the receiver and each parameter, without their names.
func (v *verdicts) ofParameters(function *ast.FuncDecl) (all []map[string]bool) {
	fields := function.Type.Params.List
	if function.Recv != nil {
		fields = append(append([]*ast.Field{}, function.Recv.List...), fields...)
	}
	for _, field := range fields {
		if len(field.Names) == 0 {
			all = append(all, nil)
		}
		for _, name := range field.Names {
			leaks := map[string]bool{}
			for _, leak := range v.leaks[fmt.Sprintf("%s:%d", line(name), positions.Position(name.Pos()).Column)] {
				leaks[strings.Replace(leak, ": "+name.Name, ": ", 1)] = true
			}
			all = append(all, leaks)
		}
	}
	return all
}
