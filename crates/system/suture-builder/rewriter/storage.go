package main

import (
	"go/ast"
	"path/filepath"
	"regexp"
	"strings"
)

// A wide object begins like its type, and has the new fields at an aligned place behind that.
// Its entry in the table has no pointer, so the collector frees the object and its fields together.
const storage = `//go:build go1.18

package PACKAGE

import (
	suturesync "sync"
	sutureunsafe "unsafe"
)

type sutureEntry_TYPE struct {
	once  suturesync.Once
	apart *sutureFields_TYPE
	wide  bool
}

var sutureTable_TYPE sutureField[TYPE, sutureEntry_TYPE]

//go:noinline
func (o *TYPE) suture_TYPE() *sutureFields_TYPE {
	if o == nil {
		return nil
	}
	entry := sutureTable_TYPE.Of(o)
	if entry.wide {
		return (*sutureFields_TYPE)(sutureunsafe.Pointer(&(*sutureWide_TYPE)(sutureunsafe.Pointer(o)).sutureFields))
	}
	entry.once.Do(func() { entry.apart = sutureLive_TYPE(o) })
	return entry.apart
}

//go:noinline
func sutureMade_TYPE(wide *sutureWide_TYPE) *TYPE {
	o := (*TYPE)(sutureunsafe.Pointer(wide))
	sutureTable_TYPE.Of(o).wide = true
	return o
}
`

// The declarations of the package shadow get a prefix, since they become a part of the fixed package.
var shadowNames = regexp.MustCompile(`(runtime\.)?\b(Field|key|keyOf|life|lifeOf|lives|limit|lock|mark|memoryProfile|` +
	`profileMark|findObject|setMark|takeMark|putMark|takesWeakPointer)\b`)

func (r *rewriter) moveOut(g *grown) error {
	name := g.name.Name()
	var declared [2]string
	for _, field := range g.body.Fields.List {
		var names [2][]string
		for _, one := range field.Names {
			side := 0
			if g.isNew(place{source: g.file}, one) {
				side = 1
			}
			names[side] = append(names[side], one.Name)
		}
		for side := range names {
			if names[side] != nil || side == 0 && field.Names == nil {
				declared[side] += strings.Join(names[side], ", ") + " " + g.file.of(field.Type) + "\n"
			}
		}
		if names[1] != nil && names[0] == nil {
			r.remove(g.file, field)
		} else if names[1] != nil {
			r.replace(g.file, field.Pos(), field.Type.Pos(), strings.Join(names[0], ", ")+" ")
		}
	}
	values := ""
	for _, field := range g.added {
		if g.values[field] != "zero" && !g.keepsOldCode() {
			values += field.Name() + ": " + g.values[field] + ",\n"
		}
	}
	r.declare(g.file, "type sutureFields_%s struct {\n%s}", name, declared[1])
	if g.isConstant {
		r.declare(g.file, "func (%[1]s) suture_%[1]s() *sutureFields_%[1]s { return &sutureFields_%[1]s{\n%s} }", name, values)
	} else {
		r.declare(g.file, "type sutureWide_%s struct {\n%ssutureFields [0]uint64\n%s}", name, declared[0], declared[1])
		r.declare(g.file, "func sutureLive_%[1]s(o *%[1]s) *sutureFields_%[1]s { return &sutureFields_%[1]s{\n%s} }", name, values)
		r.addStorage(g.file.unit, name)
	}
	return walk([]*unit{g.file.unit}, func(p place) error {
		if selector, ok := p.up(0).(*ast.SelectorExpr); ok && g.isNew(p, selector.Sel) {
			r.insert(p.source, selector.Sel.Pos(), "suture_"+name+"().")
		}
		pairs, isMaker, err := g.maker(p)
		if isMaker && g.isWide && !p.hasRun(r.old.unit(p.ImportPath)) {
			r.widen(p, name)
			return err
		}
		for _, pair := range pairs {
			r.remove(p.source, pair)
			// The file may have an import for this value alone.
			if p.isSelfContained(pair.Value, nil) && !p.Types[pair.Value].IsNil() {
				r.declare(p.source, "func _() { _ = sutureFields_%s{%s} }", name, p.of(pair))
			}
		}
		return err
	})
}

func (r *rewriter) widen(p place, name string) {
	if literal, ok := p.up(0).(*ast.CompositeLit); ok {
		r.replace(p.source, p.up(1).Pos(), literal.Lbrace, "sutureMade_"+name+"(&sutureWide_"+name)
		r.insert(p.source, literal.End(), ")")
	} else {
		r.replace(p.source, p.up(0).Pos(), p.up(0).End(), "sutureMade_"+name+"(new(sutureWide_"+name+"))")
	}
}

func (r *rewriter) addStorage(in *unit, name string) {
	// These names sort last, so that the package's numbered symbols keep their numbers.
	path := func(part string) string { return filepath.Join(in.Dir, "zz_suture_"+part+"_generated.go") }
	r.Files[path("type_"+name)] = strings.NewReplacer("PACKAGE", in.Name, "TYPE", name).Replace(storage)
	for file, text := range r.Shadow {
		text = shadowNames.ReplaceAllStringFunc(text, func(word string) string {
			if strings.Contains(word, ".") {
				return word
			}
			return "suture" + word
		})
		r.Files[path(file)] = strings.Replace(text, "\npackage shadow\n", "\npackage "+in.Name+"\n", 1)
	}
}
