package main

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"sort"
	"strings"
)

// oldCode is the author's decision that no value is right for live objects, so they keep the old methods.
//
// The methods that lead to a change get new names. No switch redirects those, so an object keeps the version of the call
// that has made it: no counter drifts during a revert, and no old loop gets a new message. That holds only if each call of
// these methods descends from the object's maker. The frames and closures of the old methods then show the old objects.
const oldCode = "old-code"

func (g *grown) keepsOldCode() bool {
	for _, value := range g.values {
		if value == oldCode {
			return true
		}
	}
	return false
}

// A split has the methods that exist once for old objects and once for new ones.
type split struct {
	*grown
	methods map[types.Object]bool
	makers  map[ast.Node]bool
	// fresh has the variables that are declared with a new object, and reassigned those that may change.
	fresh, reassigned map[types.Object]bool
}

func (r *rewriter) splitMethods(g *grown, old *unit) error {
	s := split{g, map[types.Object]bool{}, map[ast.Node]bool{}, map[types.Object]bool{}, map[types.Object]bool{}}
	for _, field := range g.added {
		if g.values[field] != oldCode {
			return fmt.Errorf("all its new fields need %s or none; say --value '%s.%s=%[1]s'", oldCode, g.name.Name(), field.Name())
		}
	}
	own := []*unit{g.file.unit}
	err := walk(g.users, func(p place) error { return s.findMakers(p, old) })
	if err == nil {
		err = s.addChanged(old)
	}
	for known := -1; err == nil && known != len(s.methods); {
		known = len(s.methods)
		err = walk(own, s.addUser)
	}
	if err == nil {
		err = walk(own, s.requireDirectCalls)
	}
	if err != nil {
		return fmt.Errorf("live objects can't keep the old code: %w", err)
	}
	var names []string
	for method := range s.methods {
		names = append(names, method.Name())
	}
	sort.Strings(names)
	r.note("each %s keeps the version of %s that it was made with, also after a revert; old ones count as old code",
		g.file.symbol(g.name.Name()), strings.Join(names, ", "))
	g.isWide = true
	return walk(own, func(p place) error {
		if name, ok := p.up(0).(*ast.Ident); ok && s.methods[p.ObjectOf(name)] {
			r.insert(p.source, name.End(), "_suture")
		}
		return nil
	})
}

func (s split) findMakers(p place, old *unit) error {
	if name, ok := p.up(0).(*ast.Ident); ok && s.isPointer(p.TypeOf(name)) && p.mayAssign() {
		s.reassigned[p.Uses[name]] = true
	}
	_, isMaker, err := s.maker(p)
	if !isMaker || err != nil {
		return err
	}
	level := 0
	if _, isLiteral := p.up(0).(*ast.CompositeLit); isLiteral {
		level = 1
	}
	statement, ok := p.up(level + 1).(*ast.AssignStmt)
	if !ok || statement.Tok != token.DEFINE || p.unit != s.file.unit || p.hasRun(old) || !s.isPointer(p.TypeOf(p.up(level).(ast.Expr))) {
		return fmt.Errorf("%s makes one at startup, in another package, or without declaring a variable by :=", p)
	}
	s.fresh[p.ObjectOf(statement.Lhs[index(statement.Rhs, p.up(level))].(*ast.Ident))] = true
	s.makers[p.nodes[1]] = true
	return nil
}

// mayAssign reports whether this use of a variable may give it another value.
func (p place) mayAssign() bool {
	switch parent := p.up(1).(type) {
	case *ast.AssignStmt:
		return index(parent.Lhs, p.up(0)) >= 0
	case *ast.UnaryExpr, *ast.RangeStmt, *ast.ParenExpr:
		return true
	}
	return false
}

func eachFunction(in *unit, visit func(*types.Func, *ast.FuncDecl, string)) {
	for _, file := range in.files {
		for _, declaration := range file.tree.Decls {
			if function, ok := declaration.(*ast.FuncDecl); ok {
				if object, ok := in.Defs[function.Name].(*types.Func); ok {
					visit(object, function, file.of(function))
				}
			}
		}
	}
}

// addChanged refuses other changed functions, because old objects would run a part of the fix.
func (s split) addChanged(old *unit) (err error) {
	names, texts := map[string]bool{}, map[string]bool{}
	eachFunction(old, func(function *types.Func, _ *ast.FuncDecl, text string) {
		names[function.FullName()], texts[text] = true, true
	})
	eachFunction(s.file.unit, func(function *types.Func, declaration *ast.FuncDecl, text string) {
		switch {
		case texts[text] || !names[function.FullName()]:
		case s.receiver(function) != nil:
			s.methods[function] = true
		case !s.makers[declaration]:
			err = fmt.Errorf("the fix also changes %s, which is neither its method nor its maker", function.Name())
		}
	})
	return err
}

// receiver returns nil unless a function is a method of the type.
func (s split) receiver(function types.Object) types.Object {
	if receiver := function.Type().(*types.Signature).Recv(); receiver != nil && s.isPointer(receiver.Type()) {
		return receiver
	}
	return nil
}

// addUser checks that new fields and split methods are used only on a new object, or on the receiver of a split method.
func (s split) addUser(p place) error {
	selector, ok := p.up(0).(*ast.SelectorExpr)
	if !ok || !s.isNew(p, selector.Sel) && !s.methods[p.Uses[selector.Sel]] {
		return nil
	}
	name, _ := selector.X.(*ast.Ident)
	function, isInFunction := p.nodes[1].(*ast.FuncDecl)
	switch owner := p.Uses[name]; {
	case owner == nil || !isInFunction || s.reassigned[owner]:
	case s.fresh[owner]:
		return nil
	case owner == s.receiver(p.Defs[function.Name]):
		s.methods[p.Defs[function.Name]] = true
		return nil
	}
	return fmt.Errorf("%s uses %s of an object that it has neither made nor has as its receiver", p, selector.Sel.Name)
}

func (s split) requireDirectCalls(p place) error {
	name, _ := p.up(0).(*ast.Ident)
	declared, isFunction := p.Defs[name].(*types.Func)
	if !isFunction {
		return nil
	}
	_, isInInterface := p.up(1).(*ast.Field)
	for method := range s.methods {
		if method == declared && method.Exported() || isInInterface && method.Name() == name.Name {
			return fmt.Errorf("%s lets any code call %s, which is exported or in an interface", p, name)
		}
	}
	return nil
}
