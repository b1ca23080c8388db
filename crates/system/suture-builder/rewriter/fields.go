package main

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"strings"
)

// A grown struct has fields that its live objects have no room for.
type grown struct {
	subject
	file *source
	body *ast.StructType
	// added has the new fields, and values what each is in a live object.
	added  []*types.Var
	values map[types.Object]string
	// isWide says that new code allocates the new fields behind each object that it makes.
	isWide bool
	// isConstant says that the new fields have their values in all objects, and for ever.
	isConstant bool
}

func describe(field *types.Var) string {
	return field.Name() + " " + types.TypeString(field.Type(), nil)
}

// additions returns the new fields of a struct, and whether the old ones are as before.
func additions(old, fixed *types.Struct) (added []*types.Var, keepsOld bool) {
	next := 0
	for at := 0; at < fixed.NumFields(); at++ {
		if next < old.NumFields() && describe(old.Field(next)) == describe(fixed.Field(at)) {
			next++
		} else {
			added = append(added, fixed.Field(at))
		}
	}
	return added, next == old.NumFields()
}

func (r *rewriter) keepLayout(file *source, spec *ast.TypeSpec, old *unit) error {
	body, isStruct := spec.Type.(*ast.StructType)
	before, isOld := old.types.Scope().Lookup(spec.Name.Name).(*types.TypeName)
	if !isStruct || !isOld || spec.Assign.IsValid() {
		return nil
	}
	was, wasStruct := before.Type().Underlying().(*types.Struct)
	if !wasStruct {
		return nil
	}
	added, keepsOld := additions(was, file.TypeOf(body).(*types.Struct))
	if keepsOld && added == nil {
		return nil
	}
	both := [2]subject{{before, r.old.users(old.ImportPath)}, {file.Defs[spec.Name], r.fixed.users(old.ImportPath)}}
	for _, user := range append(append([]*unit{}, both[0].users...), both[1].users...) {
		if user.fault != nil && user.CgoFiles == nil {
			return fmt.Errorf("its uses in %s can't be checked: %w", user.ImportPath, user.fault)
		}
	}
	switch {
	case spec.TypeParams != nil || file.CgoFiles != nil || file.SFiles != nil:
		return errors.New("it is generic, or its package has C or assembler")
	case both[0].isTransient() && both[1].isTransient():
		return r.rename(both[1])
	case !keepsOld:
		return errors.New("only a struct that keeps all its fields can be rewritten")
	}
	g := &grown{subject: both[1], file: file, body: body, added: added, values: map[types.Object]string{}}
	if g.isConstant = r.takeConstants(g); g.isConstant {
		for _, field := range added {
			r.note("%s.%s is %s in all objects, so it becomes a constant", file.symbol(spec.Name.Name), field.Name(), g.values[field])
		}
		return r.moveOut(g)
	}
	if types.SizesFor("gc", "amd64").Sizeof(was) == 0 {
		return errors.New("its objects are empty, so they share one address")
	}
	reached, err := r.requirePointers(both, file.symbol(spec.Name.Name))
	if err == nil {
		err = r.takeValues(g)
	}
	if err == nil && g.keepsOldCode() {
		err = r.splitMethods(g, old)
	} else if err == nil {
		err = r.checkValues(g)
	}
	if err != nil {
		return err
	}
	for _, field := range added {
		start := "begins as " + g.values[field]
		if g.keepsOldCode() {
			start = "is missing"
		}
		r.note("%s.%s lies outside its object, and %s in live objects%s", file.symbol(spec.Name.Name), field.Name(), start, reached)
	}
	return r.moveOut(g)
}

// rename makes a new type, so that calls under way keep the old one with all its functions.
func (r *rewriter) rename(s subject) error {
	suffix := fmt.Sprintf("_%.3x", sha256.Sum256([]byte(s.name.Type().Underlying().String())))
	return walk(s.users, func(p place) error {
		if name, ok := p.up(0).(*ast.Ident); ok && p.ObjectOf(name) == s.name {
			r.insert(p.source, name.End(), suffix)
			if p.Defs[name] != nil {
				r.note("no value of %s outlives its call, so new calls use the new type %s%s", p.symbol(name.Name), name, suffix)
			}
		}
		return nil
	})
}

// requirePointers returns what the reviewer must know about interfaces.
func (r *rewriter) requirePointers(both [2]subject, symbol string) (reached string, err error) {
	for _, version := range both {
		named, empty, err := version.requirePointers()
		if err != nil {
			return "", err
		}
		isAccepted := empty == ""
		for _, name := range r.Compatible {
			isAccepted = isAccepted || name == symbol
		}
		if !isAccepted {
			return "", fmt.Errorf("%s puts it into an empty interface; if reflection neither copies, compares nor prints it, "+
				"say --type '%s=compatible: REASON'", empty, symbol)
		}
		if places := strings.Fields(named + " " + empty); len(places) > 0 {
			reached = "; reflection doesn't see it, and the object enters an interface at " + strings.Join(places, " and ")
		}
	}
	return reached, nil
}

func (r *rewriter) takeValues(g *grown) error {
	for _, field := range g.added {
		if field.Embedded() || field.Exported() || field.Name() == "_" {
			return fmt.Errorf("the field %s is embedded, exported or blank", field.Name())
		}
		g.values[field] = r.stated(g.file.unit, g.name.Name()+"."+field.Name())
		// A table would keep an object alive whose field leads back to it.
		g.isWide = g.isWide || mayPoint(field.Type(), g.subject, map[types.Type]bool{})
	}
	return nil
}

// checkValues compares the author's values with what the fix does with the fields.
func (r *rewriter) checkValues(g *grown) error {
	var unwritten error
	initial := map[types.Object]string{}
	err := walk(g.users, func(p place) error {
		if g.countsDown(p) {
			return fmt.Errorf("%s counts down what old code has not counted up, so no value is right for live objects; "+
				"if they may stay exposed, say --value '%s.%s=%s'", p, g.name.Name(), g.added[0].Name(), oldCode)
		}
		pairs, isMaker, err := g.maker(p)
		if !isMaker || err != nil {
			return err
		}
		if literal, ok := p.up(0).(*ast.CompositeLit); ok && literal.Type == nil || p.unit != g.file.unit {
			unwritten = fmt.Errorf("%s makes one in another package, or without naming its type", p)
		}
		for field, stated := range g.values {
			isSame := isZero(stated)
			if pair := pairs[field]; pair != nil {
				initial[field] = p.of(pair.Value)
				isSame = initial[field] == stated && p.isSelfContained(pair.Value, nil)
			}
			g.isWide = g.isWide || !isSame && !p.hasRun(r.old.unit(p.ImportPath))
		}
		return nil
	})
	if err != nil {
		return err
	}
	for _, field := range g.added {
		if stated, given := g.values[field], initial[field]; stated == "" || stated == "zero" && given != "" {
			if given == "" {
				given = "zero"
			}
			return fmt.Errorf("live objects have no value for it, and new ones begin with %s; give them one with --value '%s.%s=VALUE'", given, g.name.Name(), field.Name())
		}
	}
	if g.isWide {
		return unwritten
	}
	return nil
}

func isZero(value string) bool {
	return value == "zero" || value == "0" || value == "nil" || value == "false" || value == `""`
}

// hasRun reports whether the process is past this code for good. Its objects are live objects.
func (p place) hasRun(old *unit) bool {
	function, ok := p.nodes[1].(*ast.FuncDecl)
	if spec, isValue := p.nodes[2].(*ast.ValueSpec); isValue && old.types.Scope().Lookup(spec.Names[0].Name) == nil {
		return false
	}
	return p.closure() == nil && (!ok || function.Recv == nil && function.Name.Name == "init")
}

// maker recognises the creation of an object, and returns the new fields that it sets.
func (g *grown) maker(p place) (pairs map[types.Object]*ast.KeyValueExpr, isMaker bool, err error) {
	switch node := p.up(0).(type) {
	case *ast.CallExpr:
		return nil, p.callee(node) == "new" && g.isPointer(p.TypeOf(node)), nil
	case *ast.CompositeLit:
		if !g.isAmong(p.TypeOf(node)) {
			break
		}
		pairs = map[types.Object]*ast.KeyValueExpr{}
		for _, element := range node.Elts {
			pair, ok := element.(*ast.KeyValueExpr)
			if !ok {
				return nil, true, fmt.Errorf("%s makes one without the names of its fields", p)
			}
			if g.isNew(p, pair.Key) {
				pairs[p.Uses[pair.Key.(*ast.Ident)]] = pair
			}
		}
		return pairs, true, nil
	}
	return nil, false, nil
}

// isNew reports whether an expression is a new field, or a part of one.
func (g *grown) isNew(p place, node ast.Expr) bool {
	switch node := node.(type) {
	case *ast.Ident:
		_, isNew := g.values[p.ObjectOf(node)]
		return isNew
	case *ast.SelectorExpr:
		return g.isNew(p, node.Sel) || g.isNew(p, node.X)
	case *ast.IndexExpr:
		return g.isNew(p, node.X)
	case *ast.UnaryExpr:
		return node.Op == token.AND && g.isNew(p, node.X)
	}
	return false
}

func (g *grown) countsDown(p place) bool {
	switch node := p.up(0).(type) {
	case *ast.IncDecStmt:
		return node.Tok == token.DEC && g.isNew(p, node.X)
	case *ast.AssignStmt:
		difference, ok := node.Rhs[0].(*ast.BinaryExpr)
		return g.isNew(p, node.Lhs[0]) && (node.Tok == token.SUB_ASSIGN || ok && difference.Op == token.SUB && g.isNew(p, difference.X))
	case *ast.CallExpr:
		name, last := p.callee(node), len(node.Args)-1
		isNegative := last >= 0 && strings.Contains(name, ".Add") && strings.ContainsAny(p.of(node.Args[last]), "-^")
		return strings.Contains(name, "sync") && (isNegative || strings.HasSuffix(name, ".Done")) &&
			(g.isNew(p, node.Fun) || last >= 0 && g.isNew(p, node.Args[0]))
	}
	return false
}

// mayPoint reports whether a value of this type can lead to an object of the subject.
func mayPoint(t types.Type, to subject, seen map[types.Type]bool) bool {
	if to.is(t) || seen[t] {
		return to.is(t)
	}
	seen[t] = true
	switch t := t.Underlying().(type) {
	case *types.Basic:
		return t.Kind() == types.UnsafePointer
	case *types.Struct:
		for at := 0; at < t.NumFields(); at++ {
			if mayPoint(t.Field(at).Type(), to, seen) {
				return true
			}
		}
		return false
	case *types.Map:
		return mayPoint(t.Key(), to, seen) || mayPoint(t.Elem(), to, seen)
	case interface{ Elem() types.Type }:
		return mayPoint(t.Elem(), to, seen)
	}
	return true
}
