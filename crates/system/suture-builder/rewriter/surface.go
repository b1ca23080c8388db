package main

import (
	"bytes"
	"fmt"
	"go/ast"
	"go/printer"
	"go/token"
	"go/types"
	"regexp"
	"strings"
)

// A surface is the part of a package that the compiler builds into the packages that import it.
// It begins at the exported names, and goes on through the bodies that can be inlined or instantiated.
type surface struct {
	old, fixed *side
	// seen says for each object whether more than its layout was compared.
	seen   map[types.Object]bool
	refuse func(symbol string, why error)
}

// A side is one version of a package.
type side struct {
	*unit
	*verdicts
	declarations map[types.Object]ast.Node
}

func newSide(u *unit, compiled *verdicts) *side {
	s := &side{u, compiled, map[types.Object]ast.Node{}}
	for _, file := range u.files {
		for _, declaration := range file.tree.Decls {
			switch declaration := declaration.(type) {
			case *ast.FuncDecl:
				s.declarations[u.Defs[declaration.Name]] = declaration
			case *ast.GenDecl:
				for _, spec := range declaration.Specs {
					switch spec := spec.(type) {
					case *ast.TypeSpec:
						s.declarations[u.Defs[spec.Name]] = spec
					case *ast.ValueSpec:
						for _, name := range spec.Names {
							s.declarations[u.Defs[name]] = spec
						}
					}
				}
			}
		}
	}
	return s
}

// code prints a declaration without its comments and positions.
func (s *side) code(object types.Object) string {
	var text bytes.Buffer
	if node := s.declarations[object]; node != nil {
		check(printer.Fprint(&text, token.NewFileSet(), node))
	}
	return withAny(text.String())
}

// withAny gives the empty interface one spelling.
func withAny(code string) string {
	return emptyInterface.ReplaceAllStringFunc(code, func(found string) string {
		if found[0] == 'i' {
			return "any"
		}
		return found
	})
}

// emptyInterface also matches literals, so that their text is left alone.
var emptyInterface = regexp.MustCompile("`[^`]*`|" + `"(\\.|[^"\\])*"|'(\\.|[^'\\])*'|\binterface\s*\{\s*\}`)

// compareSurfaces refuses each change that a package could have compiled in without leaving a call.
func compareSurfaces(old, fixed *side, refuse func(string, error)) {
	s := surface{old, fixed, map[types.Object]bool{}, refuse}
	scope := old.types.Scope()
	for _, name := range scope.Names() {
		if token.IsExported(name) || old.isLinknamed(name) {
			s.visit(scope.Lookup(name), true)
		}
	}
}

func (u *unit) isLinknamed(name string) bool {
	for _, file := range u.files {
		if strings.Contains(file.text, "\n//go:linkname "+name+"\n") {
			return true
		}
	}
	return false
}

// counterpart finds an object of the old package in the fixed one, and names it.
func (s *surface) counterpart(object types.Object) (types.Object, string) {
	owner := receiver(object)
	if owner == nil {
		return s.fixed.types.Scope().Lookup(object.Name()), object.Name()
	}
	name := owner.Obj().Name() + "." + object.Name()
	if fixed := s.fixed.types.Scope().Lookup(owner.Obj().Name()); fixed != nil {
		for _, method := range methods(fixed.Type()) {
			if method.Name() == object.Name() {
				return method, name
			}
		}
	}
	return nil, name
}

func (s *surface) visit(object types.Object, isWhole bool) {
	if function, ok := object.(*types.Func); ok {
		object = function.Origin()
	}
	if wasWhole, isSeen := s.seen[object]; s.old.declarations[object] == nil || isSeen && (wasWhole || !isWhole) {
		return
	}
	s.seen[object] = isWhole
	fixed, name := s.counterpart(object)
	refuse := func(what string) {
		s.refuse(s.old.symbol(name), fmt.Errorf("%s, and a package that can't be rebuilt may have compiled that in", what))
	}
	if fixed == nil {
		refuse("it is removed")
		return
	}
	isEdited := s.old.code(object) != s.fixed.code(fixed)
	if spelling(object.Type().Underlying()) != spelling(fixed.Type().Underlying()) {
		refuse("its type, layout or signature changes")
	}
	switch object := object.(type) {
	case *types.Const:
		if other, ok := fixed.(*types.Const); !ok || object.Val().ExactString() != other.Val().ExactString() {
			refuse("its value changes")
		}
		s.follow(object.Type(), true)
	case *types.Var:
		if isEdited {
			refuse("its initial value changes")
		}
		s.follow(object.Type(), true)
		s.followUses(s.old.declarations[object], true)
	case *types.TypeName:
		if object.IsAlias() && isEdited || isWhole && exportedMethods(object.Type()) != exportedMethods(fixed.Type()) {
			refuse("its exported methods change")
		}
		if alias := s.old.declarations[object].(*ast.TypeSpec); object.IsAlias() {
			s.follow(s.old.TypeOf(alias.Type), isWhole)
		}
		s.follow(object.Type().Underlying(), isWhole)
		for _, method := range methods(object.Type()) {
			// A type that embeds this one gets a wrapper for each method.
			if isWhole && (method.Exported() || object.Exported() && s.old.isRequired(method.Name())) {
				s.visit(method, true)
			}
		}
	case *types.Func:
		before, _ := s.old.declarations[object].(*ast.FuncDecl)
		after, _ := s.fixed.declarations[fixed].(*ast.FuncDecl)
		if after != nil && s.fixed.leaksMore(after, s.old.verdicts, before) {
			refuse("it keeps or changes an argument that its callers may have on their stacks")
		}
		s.follow(object.Type(), true)
		if isGeneric(object) || s.old.canInline(before) {
			// The twin has a copy of each exported function that the program has inlined.
			if isEdited && (isGeneric(object) || !object.Exported() || !s.old.leavesTrace(before)) {
				refuse("it is generic or can be inlined, its body changes")
			}
			s.followUses(before, false)
		}
	}
}

// leavesTrace reports whether a function begins with a call that no compiler removes. The inline tree of each
// function that has a copy of it then names it, and the comparison of the builds refuses a change.
func (s *side) leavesTrace(function *ast.FuncDecl) bool {
	if function == nil || function.Body == nil || len(function.Body.List) == 0 {
		return false
	}
	var first []ast.Expr
	switch statement := function.Body.List[0].(type) {
	case *ast.ExprStmt:
		first = []ast.Expr{statement.X}
	case *ast.AssignStmt:
		first = statement.Rhs
	case *ast.ReturnStmt:
		first = statement.Results
	}
	for _, expression := range first {
		if call, ok := expression.(*ast.CallExpr); ok && s.staysCall(call.Fun) {
			return true
		}
	}
	return false
}

func (s *side) staysCall(callee ast.Expr) bool {
	if selector, ok := callee.(*ast.SelectorExpr); ok {
		callee = selector.Sel
	}
	name, _ := callee.(*ast.Ident)
	function, ok := s.Uses[name].(*types.Func)
	if !ok {
		return false
	}
	// The compiler replaces some functions of these packages by instructions.
	declaration, _ := s.declarations[function].(*ast.FuncDecl)
	hasIntrinsics := s.Standard && intrinsics.MatchString(s.ImportPath)
	return function.FullName() == "fmt.Sprintf" ||
		declaration != nil && declaration.Body != nil && !hasIntrinsics && !isGeneric(function) && !s.canInline(declaration)
}

var intrinsics = regexp.MustCompile(`^(runtime|math|sync|simd|(crypto/)?internal)(/|$)`)

// followUses visits what a declaration refers to.
func (s *surface) followUses(node ast.Node, onlyConstants bool) {
	ast.Inspect(node, func(node ast.Node) bool {
		if name, ok := node.(*ast.Ident); ok && s.old.Uses[name] != nil {
			if _, isConstant := s.old.Uses[name].(*types.Const); isConstant || !onlyConstants {
				s.visit(s.old.Uses[name], true)
			}
		}
		if expression, ok := node.(ast.Expr); ok && !onlyConstants {
			s.follow(s.old.TypeOf(expression), true)
		}
		return true
	})
}

// follow visits the named types in a type. An importer knows only the size of an unexported field, and where it has pointers.
func (s *surface) follow(kind types.Type, isWhole bool) {
	var parts []types.Type
	switch kind := kind.(type) {
	case *types.TypeParam:
	case interface{ Obj() *types.TypeName }:
		s.visit(kind.Obj(), isWhole)
		if named, ok := kind.(interface{ TypeArgs() *types.TypeList }); ok {
			for index := 0; index < named.TypeArgs().Len(); index++ {
				s.follow(named.TypeArgs().At(index), isWhole)
			}
		}
	case *types.Array:
		s.follow(kind.Elem(), isWhole)
	case *types.Struct:
		for index := 0; index < kind.NumFields(); index++ {
			field := kind.Field(index)
			s.follow(field.Type(), isWhole && (field.Exported() || field.Embedded()))
		}
	case *types.Map:
		parts = append(parts, kind.Key(), kind.Elem())
	case interface{ Elem() types.Type }:
		parts = append(parts, kind.Elem())
	case *types.Signature:
		parts = append(parts, kind.Params(), kind.Results())
	case *types.Tuple:
		for index := 0; index < kind.Len(); index++ {
			parts = append(parts, kind.At(index).Type())
		}
	case *types.Interface:
		for index := 0; index < kind.NumMethods(); index++ {
			parts = append(parts, kind.Method(index).Type())
		}
	}
	for _, part := range parts {
		if isWhole {
			s.follow(part, true)
		}
	}
}

// isRequired reports whether an interface of the package has a method with this name.
func (s *side) isRequired(name string) bool {
	for identifier, object := range s.Defs {
		if function, ok := object.(*types.Func); ok && identifier.Name == name {
			if owner := function.Type().(*types.Signature).Recv(); owner != nil && types.IsInterface(owner.Type()) {
				return true
			}
		}
	}
	return false
}

// spelling leaves out the names of a function's parameters.
func spelling(kind types.Type) string {
	signature, ok := kind.(*types.Signature)
	if !ok {
		return typeText(kind)
	}
	words := []string{fmt.Sprint(signature.Variadic(), signature.Params().Len())}
	for _, variable := range variables(signature) {
		words = append(words, typeText(variable.Type()))
	}
	return strings.Join(words, ";")
}

func typeText(kind types.Type) string {
	return withAny(types.TypeString(kind, nil))
}

func variables(signature *types.Signature) (all []*types.Var) {
	if signature.Recv() != nil {
		all = append(all, signature.Recv())
	}
	for _, tuple := range []*types.Tuple{signature.Params(), signature.Results()} {
		for index := 0; index < tuple.Len(); index++ {
			all = append(all, tuple.At(index))
		}
	}
	return all
}

func receiver(object types.Object) *types.Named {
	if function, ok := object.(*types.Func); ok && function.Type().(*types.Signature).Recv() != nil {
		kind := function.Type().(*types.Signature).Recv().Type()
		if pointer, ok := kind.(*types.Pointer); ok {
			kind = pointer.Elem()
		}
		named, _ := kind.(*types.Named)
		return named
	}
	return nil
}

func isGeneric(function *types.Func) bool {
	signature := function.Type().(*types.Signature)
	return signature.TypeParams().Len()+signature.RecvTypeParams().Len() > 0
}

func methods(kind types.Type) (all []*types.Func) {
	if named, ok := kind.(*types.Named); ok {
		for index := 0; index < named.NumMethods(); index++ {
			all = append(all, named.Method(index))
		}
	}
	return all
}

func exportedMethods(kind types.Type) string {
	names := map[string]bool{}
	for _, method := range methods(kind) {
		if method.Exported() {
			names[method.Name()] = true
		}
	}
	// A map is printed in the order of its keys.
	return fmt.Sprint(names)
}

// checkSurfaces compares each changed package, for a program of which only some packages can be rebuilt.
func (r *rewriter) checkSurfaces() {
	for _, fixed := range r.fixed.changed() {
		if fixed.Name == "main" && r.Main != "" && r.Main != fixed.ImportPath {
			continue
		}
		old := r.old.unit(fixed.ImportPath)
		r.Changed = append(r.Changed, strings.TrimSuffix(fixed.symbol(""), "."))
		if len(old.files) > 0 && fixed.Name != "main" {
			compareSurfaces(newSide(old, r.askCompiler(old)), newSide(fixed, r.askCompiler(fixed)), r.refuse)
		}
	}
	for _, path := range r.Packages {
		if !r.fixed.hasDirectory(path) {
			r.refuse("", fmt.Errorf("the package in %s can't be read", path))
		}
	}
}

func (c *catalog) hasDirectory(path string) bool {
	for _, one := range c.linked {
		if one.Dir == path {
			return true
		}
	}
	return false
}
