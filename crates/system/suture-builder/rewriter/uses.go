package main

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"strings"
)

// A subject is a struct type in one version of the program.
type subject struct {
	name  types.Object
	users []*unit
}

func (s subject) is(t types.Type) bool { return t != nil && types.Identical(t, s.name.Type()) }

func (s subject) isPointer(t types.Type) bool {
	if t == nil {
		return false
	}
	pointer, ok := t.Underlying().(*types.Pointer)
	return ok && s.is(pointer.Elem())
}

// callee returns the full name of what a call names.
func (u *unit) callee(call *ast.CallExpr) string {
	function := call.Fun
	if generic, ok := function.(*ast.IndexExpr); ok {
		function = generic.X
	}
	if selector, ok := function.(*ast.SelectorExpr); ok {
		function = selector.Sel
	}
	name, _ := function.(*ast.Ident)
	switch object := u.Uses[name].(type) {
	case *types.Func:
		return object.FullName()
	case *types.Builtin:
		return object.Name()
	}
	return ""
}

func index(list []ast.Expr, node ast.Node) int {
	for at, element := range list {
		if element == node {
			return at
		}
	}
	return -1
}

// results returns the types of an expression. Only a call or a form with `ok` has several.
func results(t types.Type) (all []types.Type) {
	tuple, ok := t.(*types.Tuple)
	if !ok {
		return []types.Type{t}
	}
	for at := 0; at < tuple.Len(); at++ {
		all = append(all, tuple.At(at).Type())
	}
	return all
}

// destination returns the type to which one result of an expression is assigned, if it is assigned.
func (p place) destination(result int) types.Type {
	node := p.up(0)
	switch parent := p.up(1).(type) {
	case *ast.AssignStmt:
		if at := index(parent.Rhs, node); at >= 0 {
			return p.TypeOf(parent.Lhs[at+result])
		}
	case *ast.ValueSpec:
		return p.TypeOf(parent.Type)
	case *ast.CallExpr:
		if at := index(parent.Args, node); at >= 0 {
			return p.parameter(parent, at+result)
		}
	case *ast.ReturnStmt:
		return p.function().Results().At(index(parent.Results, node) + result).Type()
	case *ast.SendStmt:
		return element(p.TypeOf(parent.Chan), 0)
	case *ast.CompositeLit:
		return element(p.TypeOf(parent), index(parent.Elts, node))
	case *ast.KeyValueExpr:
		if name, ok := parent.Key.(*ast.Ident); ok {
			if field, ok := p.Uses[name].(*types.Var); ok && field.IsField() {
				return field.Type()
			}
		}
		return element(p.TypeOf(p.up(2).(ast.Expr)), -1)
	}
	return nil
}

func element(container types.Type, at int) types.Type {
	if container == nil {
		return nil
	}
	switch container := container.Underlying().(type) {
	case *types.Pointer:
		return element(container.Elem(), at)
	case *types.Struct:
		if at >= 0 {
			return container.Field(at).Type()
		}
	case interface{ Elem() types.Type }:
		return container.Elem()
	}
	return nil
}

func (u *unit) parameter(call *ast.CallExpr, at int) types.Type {
	callee := u.Types[call.Fun]
	if callee.Type == nil || callee.IsType() {
		return callee.Type
	}
	signature, ok := callee.Type.Underlying().(*types.Signature)
	if !ok {
		return callee.Type
	}
	if last := signature.Params().Len() - 1; signature.Variadic() && at >= last {
		return element(signature.Params().At(last).Type(), 0)
	}
	return signature.Params().At(at).Type()
}

func (p place) closure() *ast.FuncLit {
	for steps := range p.nodes {
		if literal, ok := p.up(steps).(*ast.FuncLit); ok {
			return literal
		}
	}
	return nil
}

func (p place) function() *types.Signature {
	if literal := p.closure(); literal != nil {
		return p.TypeOf(literal).(*types.Signature)
	}
	return p.TypeOf(p.nodes[1].(*ast.FuncDecl).Name).(*types.Signature)
}

// requirePointers finds a use that would lose fields which lie outside the object.
// It returns the first places where an object enters an interface with methods, and one without.
func (s subject) requirePointers() (named, empty string, err error) {
	err = walk(s.users, func(p place) error {
		node, ok := p.up(0).(ast.Expr)
		if !ok {
			return nil
		}
		if why := s.copies(p, node); why != "" {
			return fmt.Errorf("%s %s, which would lose the new fields", p, why)
		}
		for at, result := range results(p.Types[node].Type) {
			if !s.isPointer(result) || !p.Types[node].IsValue() {
				continue
			}
			if to := p.destination(at); to != nil && types.IsInterface(to) {
				first := &named
				if to.Underlying().(*types.Interface).Empty() {
					first = &empty
				}
				if *first == "" {
					*first = p.String()
				}
			}
		}
		return nil
	})
	return named, empty, err
}

func (s subject) copies(p place, node ast.Expr) string {
	if name, ok := node.(*ast.Ident); ok {
		for all, at := p.Instances[name].TypeArgs, 0; at < all.Len(); at++ {
			if s.is(all.At(at)) {
				return "passes it to generic code"
			}
		}
	}
	if call, ok := node.(*ast.CallExpr); ok {
		name, to := p.callee(call), p.TypeOf(call)
		for _, argument := range call.Args {
			isOne := s.isPointer(p.TypeOf(argument))
			if isOne && (strings.HasPrefix(name, "reflect.") || name == "runtime.SetFinalizer") {
				return "passes it to " + name
			}
			if p.Types[call.Fun].IsType() && isOne != s.isPointer(to) && !types.IsInterface(to) && !p.Types[argument].IsNil() {
				return "converts a pointer to it"
			}
		}
	}
	if !s.is(p.Types[node].Type) {
		return ""
	}
	isType := p.Types[node].IsType()
	_, isLiteral := node.(*ast.CompositeLit)
	switch parent := p.up(1).(type) {
	case *ast.StarExpr, *ast.CompositeLit:
		if isType {
			return ""
		}
	case *ast.CallExpr:
		if isType && p.callee(parent) == "new" {
			return ""
		}
	case *ast.UnaryExpr:
		if isLiteral {
			return ""
		}
	}
	return "holds, copies or compares it by value"
}

// isTransient reports whether only local variables hold its values, and only direct calls pass them on.
func (s subject) isTransient() bool {
	return !s.name.Exported() && nil == walk(s.users, func(p place) error {
		if node, ok := p.up(0).(ast.Expr); ok && !s.staysLocal(p, node) {
			return fmt.Errorf("%s keeps it", p)
		}
		return nil
	})
}

func (s subject) isAmong(t types.Type) bool {
	for _, result := range results(t) {
		if s.is(result) || s.isPointer(result) {
			return true
		}
	}
	return false
}

// lendsClosures reports whether a place is in a method of the type, and only in closures that are called or passed to a call.
// Such a closure gets a new name with its method, so the process shows an old one that a callee has kept.
func (s subject) lendsClosures(p place, declaration *ast.FuncDecl) bool {
	for steps := range p.nodes {
		if _, ok := p.up(steps).(*ast.FuncLit); ok {
			_, isInCall := p.up(steps + 1).(*ast.CallExpr)
			if _, isGo := p.up(steps + 2).(*ast.GoStmt); isGo || !isInCall {
				return false
			}
		}
	}
	return declaration.Recv != nil && s.isAmong(p.TypeOf(declaration.Recv.List[0].Type))
}

func (s subject) staysLocal(p place, node ast.Expr) bool {
	name, _ := node.(*ast.Ident)
	if function, ok := p.Uses[name].(*types.Func); ok {
		signature, steps := function.Type().(*types.Signature), 1
		if _, ok := p.up(1).(*ast.SelectorExpr); ok {
			steps++
		}
		call, isCall := p.up(steps).(*ast.CallExpr)
		_, isGo := p.up(steps + 1).(*ast.GoStmt)
		takesIt := s.isAmong(signature.Params()) || s.isAmong(signature.Results()) ||
			signature.Recv() != nil && s.isAmong(signature.Recv().Type())
		return !takesIt || isCall && call.Fun == p.up(steps-1) && !isGo
	}
	if !s.isAmong(p.Types[node].Type) {
		return true
	}
	declaration, isInFunction := p.nodes[1].(*ast.FuncDecl)
	if !isInFunction || p.types != s.name.Pkg() || p.closure() != nil && !s.lendsClosures(p, declaration) {
		return false
	}
	switch parent := p.up(1).(type) {
	case *ast.SelectorExpr, *ast.StarExpr, *ast.ParenExpr, *ast.BinaryExpr, *ast.ExprStmt, *ast.DeferStmt:
		return true
	case *ast.UnaryExpr:
		return parent.Op == token.AND && s.is(p.TypeOf(node))
	case *ast.Field:
		return p.up(3) == declaration || p.up(3) == declaration.Type
	case *ast.CompositeLit:
		return parent.Type == node
	case *ast.CallExpr:
		callee, _ := parent.Fun.(*ast.Ident)
		if selector, ok := parent.Fun.(*ast.SelectorExpr); ok {
			callee = selector.Sel
		}
		if p.callee(parent) == "" || p.Instances[callee].Type != nil {
			return false
		}
	case *ast.AssignStmt, *ast.ValueSpec, *ast.ReturnStmt:
	default:
		return false
	}
	for at, result := range results(p.TypeOf(node)) {
		if to := p.destination(at); s.isAmong(result) && to != nil && !s.isAmong(to) {
			return false
		}
	}
	return true
}
