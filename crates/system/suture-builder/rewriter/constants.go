package main

import (
	"errors"
	"go/ast"
	"go/constant"
	"go/token"
	"go/types"
)

var errVaries = errors.New("it has several values")

// takeConstants reports whether each new field has one value in all objects of the fixed program, and notes that value.
//
// A limit with a default is such a field, and so is an option: a program that was written for the old version can't set it.
// The old objects then would have that value too, so no object needs room for it.
func (r *rewriter) takeConstants(g *grown) bool {
	isShown := false
	for _, field := range g.added {
		switch field.Type().Underlying().(type) {
		case *types.Struct, *types.Array:
			return false
		}
		if field.Embedded() || field.Name() == "_" || r.stated(g.file.unit, g.name.Name()+"."+field.Name()) != "" {
			return false
		}
		g.values[field], isShown = "", isShown || field.Exported()
	}
	old := r.old.unit(g.file.ImportPath)
	err := walk(g.users, func(p place) error {
		selector, isSelector := p.up(0).(*ast.SelectorExpr)
		_, isField := g.values[p.Uses[identifier(p.up(0))]]
		switch {
		case isField && p.unit != g.file.unit:
			return errVaries
		case isSelector && g.isNew(p, selector.Sel) && p.mayChange():
			isShown = true
			if !g.isUncalled(p, old) {
				return errVaries
			}
		}
		return g.agreeOn(p, old)
	})
	isZero := true
	for field, value := range g.values {
		if value == "" {
			g.values[field] = "zero"
		}
		isZero = isZero && g.values[field] == "zero"
	}
	// A variable, an element or a copy could have zero in place of the default.
	if err == nil && !isZero {
		_, _, err = g.requirePointers()
	}
	// Reflection could set an exported field, and an interface could lead to a setter.
	return err == nil && !(isShown && g.mayBeInInterface())
}

// agreeOn compares the values that a maker gives to the new fields with those of the other makers.
func (g *grown) agreeOn(p place, old *unit) error {
	pairs, isMaker, err := g.maker(p)
	if !isMaker || err != nil {
		return err
	}
	for field, known := range g.values {
		value := "zero"
		if pair := pairs[field]; pair != nil {
			value = literalOf(p.Types[pair.Value], field.Type())
		}
		if value != "" && (known == "" || known == value) {
			g.values[field] = value
		} else if !g.isUncalled(p, old) {
			return errVaries
		}
	}
	return nil
}

// literalOf is empty unless a value is nil, or a constant that has an exact literal.
func literalOf(value types.TypeAndValue, to types.Type) string {
	switch {
	case value.IsNil():
		return "zero"
	case value.Value == nil || types.IsInterface(to) || value.Value.Kind() > constant.Int:
		return ""
	case isZero(value.Value.ExactString()):
		return "zero"
	}
	return value.Value.ExactString()
}

func identifier(node ast.Node) *ast.Ident {
	name, _ := node.(*ast.Ident)
	return name
}

// mayChange reports whether this use of a field that is neither a struct nor an array may give it another value.
func (p place) mayChange() bool {
	switch parent := p.up(1).(type) {
	case *ast.IncDecStmt:
		return true
	case *ast.UnaryExpr:
		return parent.Op == token.AND
	case *ast.RangeStmt:
		return parent.X != p.up(0)
	case *ast.SelectorExpr:
		method, isMethod := p.Uses[parent.Sel].(*types.Func)
		return isMethod && !types.Identical(method.Type().(*types.Signature).Recv().Type(), p.TypeOf(parent.X))
	}
	return p.mayAssign()
}

// isUncalled reports whether a place is in a new exported function whose name no code mentions.
func (g *grown) isUncalled(p place, old *unit) bool {
	function, ok := p.nodes[1].(*ast.FuncDecl)
	if !ok || !function.Name.IsExported() || p.unit != g.file.unit {
		return false
	}
	isNew := true
	eachFunction(old, func(before *types.Func, _ *ast.FuncDecl, _ string) {
		isNew = isNew && before.FullName() != p.Defs[function.Name].(*types.Func).FullName()
	})
	return isNew && nil == walk(g.users, func(other place) error {
		if used, ok := other.Uses[identifier(other.up(0))].(*types.Func); ok && used.Name() == function.Name.Name {
			return errVaries
		}
		return nil
	})
}

// mayBeInInterface reports whether an interface or generic code gets a value that holds an object or leads to one.
func (s subject) mayBeInInterface() bool {
	return nil != walk(s.users, func(p place) error {
		for all, at := p.Instances[identifier(p.up(0))].TypeArgs, 0; at < all.Len(); at++ {
			if s.isPartOf(all.At(at), map[types.Type]bool{}) {
				return errVaries
			}
		}
		node, _ := p.up(0).(ast.Expr)
		if !p.Types[node].IsValue() {
			return nil
		}
		for at, result := range results(p.Types[node].Type) {
			if s.isPartOf(result, map[types.Type]bool{}) {
				if to := p.destination(at); to != nil && types.IsInterface(to) {
					return errVaries
				}
			}
		}
		return nil
	})
}

// isPartOf reports whether reflection can get at an object from a value of this type. It can't set what lies behind a private field.
func (s subject) isPartOf(t types.Type, seen map[types.Type]bool) bool {
	if s.is(t) || seen[t] {
		return s.is(t)
	}
	seen[t] = true
	switch t := t.Underlying().(type) {
	case *types.Struct:
		for at := 0; at < t.NumFields(); at++ {
			if field := t.Field(at); (field.Exported() || field.Embedded()) && s.isPartOf(field.Type(), seen) {
				return true
			}
		}
	case *types.Map:
		return s.isPartOf(t.Key(), seen) || s.isPartOf(t.Elem(), seen)
	case interface{ Elem() types.Type }:
		return s.isPartOf(t.Elem(), seen)
	}
	return false
}
