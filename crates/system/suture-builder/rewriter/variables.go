package main

import (
	"crypto/sha256"
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"strings"
)

// These have no effect, and give the same at any time.
const pure = " append cap len make max min new errors.New fmt.Errorf fmt.Sprintf math/big.NewInt net.IPv4 net.ParseIP " +
	"net/http.CanonicalHeaderKey net/netip.MustParseAddr net/netip.MustParsePrefix reflect.TypeFor reflect.TypeOf " +
	"regexp.MustCompile regexp.MustCompilePOSIX regexp.QuoteMeta strings.Fields strings.Join strings.NewReplacer " +
	"strings.Repeat strings.Split google.golang.org/grpc/status.Error google.golang.org/grpc/status.Errorf "

// Their methods leave them as they are.
const immutable = " error *regexp.Regexp *strings.Replacer reflect.Type net.IP net/netip.Addr net/netip.Prefix "

// isSelfContained reports whether an expression has no effect, and reads only the variables that are allowed.
func (u *unit) isSelfContained(value ast.Expr, allowed func(*types.Var) bool) bool {
	is := true
	ast.Inspect(value, func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.CallExpr:
			is = is && (u.Types[node.Fun].IsType() || strings.Contains(pure, " "+u.callee(node)+" "))
		case *ast.FuncLit:
			is = false
		case *ast.Ident:
			object := u.Uses[node]
			if variable, ok := object.(*types.Var); ok && !variable.IsField() {
				is = is && allowed != nil && allowed(variable)
			} else if constant, ok := object.(*types.Const); ok && constant.Pkg() != nil {
				is = is && constant.Parent() == constant.Pkg().Scope()
			}
		}
		return is
	})
	return is
}

// needsCode reports whether an initialiser computes this value. The comparison itself knows errors.New.
func (u *unit) needsCode(value ast.Expr) (needs bool) {
	if call, ok := value.(*ast.CallExpr); ok && u.callee(call) == "errors.New" && u.Types[call.Args[0]].Value != nil {
		return false
	}
	ast.Inspect(value, func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.CallExpr:
			needs = needs || !u.Types[node.Fun].IsType() && u.Types[node].Value == nil
		case *ast.CompositeLit:
			_, isMap := u.TypeOf(node).Underlying().(*types.Map)
			needs = needs || isMap
		case *ast.Ident:
			variable, ok := u.Uses[node].(*types.Var)
			needs = needs || ok && !variable.IsField()
		case *ast.FuncLit:
			return false
		}
		return true
	})
	return needs
}

// onlyReads reports whether the use of a variable can't change it, or what it points to.
func (p place) onlyReads() bool {
	node := p.up(0).(ast.Expr)
	outer := place{p.source, p.nodes[:len(p.nodes)-1]}
	switch parent := p.up(1).(type) {
	case *ast.SelectorExpr:
		if _, isVariable := p.Uses[parent.Sel].(*types.Var); isVariable {
			return outer.onlyReads()
		}
		return strings.Contains(immutable, " "+p.TypeOf(node).String()+" ")
	case *ast.IndexExpr:
		return parent.Index == node || outer.onlyReads()
	case *ast.ParenExpr, *ast.StarExpr:
		return outer.onlyReads()
	case *ast.IncDecStmt:
		return false
	case *ast.UnaryExpr:
		return parent.Op != token.AND && parent.Op != token.ARROW
	case *ast.AssignStmt:
		return index(parent.Lhs, node) < 0 && isPlain(results(p.TypeOf(node))[0])
	case *ast.RangeStmt:
		return parent.X == node && (parent.Value == nil || isPlain(p.TypeOf(parent.Value)))
	case *ast.CallExpr:
		if name := p.callee(parent); name == "len" || name == "slices.Contains" {
			return true
		}
	}
	return isPlain(results(p.TypeOf(node))[0])
}

// isPlain reports whether a copy of a value gives no way to change the original.
func isPlain(t types.Type) bool {
	if t == nil {
		return true
	}
	_, isBasic := t.Underlying().(*types.Basic)
	return isBasic || t.String() == "struct{}" || strings.Contains(immutable, " "+t.String()+" ")
}

// staysTheSame reports whether a variable is an error, or a private number or string of this package that no code changes.
func (u *unit) staysTheSame(variable *types.Var) bool {
	return variable.Type().String() == "error" ||
		variable.Pkg() == u.types && !variable.Exported() && isPlain(variable.Type()) && nil == walk([]*unit{u}, func(p place) error {
			if p.Uses[identifier(p.up(0))] == variable && !p.onlyReads() {
				return errVaries
			}
			return nil
		})
}

// replaced returns the old declaration of a private variable that gets another computed value, if old code only reads it.
// An error is compared by its identity, so it must stay.
func replaced(file *source, spec *ast.ValueSpec, old *unit) (text string) {
	before, ok := old.types.Scope().Lookup(spec.Names[0].Name).(*types.Var)
	if !ok || before.Exported() || before.Type().String() == "error" || old.fault != nil {
		return ""
	}
	if nil != walk([]*unit{old}, func(p place) error {
		if own, ok := p.up(0).(*ast.ValueSpec); ok && len(own.Names) == 1 && len(own.Values) == 1 && p.Defs[own.Names[0]] == before &&
			p.of(own.Values[0]) != file.of(spec.Values[0]) {
			text = p.of(own)
		} else if p.Uses[identifier(p.up(0))] == before && !p.onlyReads() {
			return errVaries
		}
		return nil
	}) {
		return ""
	}
	return text
}

// postpone lets a new variable get its value at its first use. One whose value changes becomes a new one, beside the old.
func (r *rewriter) postpone(file *source, spec *ast.ValueSpec, old *unit) error {
	name := spec.Names[0].Name
	variable, ok := file.Defs[spec.Names[0]].(*types.Var)
	if !ok || name == "_" || file.fault != nil || len(spec.Names) != 1 || len(spec.Values) != 1 || !file.needsCode(spec.Values[0]) {
		return nil
	}
	before, suffix := "", ""
	if old.types.Scope().Lookup(name) != nil {
		if before = replaced(file, spec, old); before == "" {
			return nil
		}
		suffix = fmt.Sprintf("_%.3x", sha256.Sum256([]byte(file.of(spec))))
	}
	users := []*unit{file.unit}
	if variable.Exported() {
		users = r.fixed.users(file.ImportPath)
	}
	uses := func(visit func(place) error) error {
		return walk(users, func(p place) error {
			if used, ok := p.up(0).(*ast.Ident); ok && p.Uses[used] == variable {
				return visit(p)
			}
			return nil
		})
	}
	if r.stated(file.unit, name) != "first-use" {
		advice := fmt.Sprintf("if it may begin with that value at any time, say --value '%s=first-use'", file.symbol(name))
		if !file.isSelfContained(spec.Values[0], file.staysTheSame) {
			return fmt.Errorf("the initial value of %s may have an effect, or depend on its time; %s", name, advice)
		}
		if err := uses(func(p place) error {
			if p.onlyReads() {
				return nil
			}
			return fmt.Errorf("%s may change %s, which old code has not done; %s", p, name, advice)
		}); err != nil {
			return err
		}
	}
	r.note("%s gets its value at its first use", file.symbol(name))
	r.declareLazy(file, spec, variable, before, suffix)
	return uses(func(p place) error {
		whole := p.up(0)
		if selector, ok := p.up(1).(*ast.SelectorExpr); ok && selector.Sel == whole {
			whole = selector
		}
		r.insert(p.source, whole.Pos(), "(*")
		r.insert(p.source, whole.End(), suffix+"_suture())")
		return nil
	})
}

// declareLazy leaves the expression in its place, where other edits may apply to it.
// The declaration `before` stays there too, so that the initialiser of the package remains as it is.
func (r *rewriter) declareLazy(file *source, spec *ast.ValueSpec, variable *types.Var, before, suffix string) {
	name := variable.Name() + suffix
	kind := types.TypeString(variable.Type(), func(other *types.Package) string {
		if other == file.types {
			return ""
		}
		return r.imported(file, other.Path())
	})
	opening, closing := "", ""
	for _, declaration := range file.tree.Decls {
		if group, ok := declaration.(*ast.GenDecl); ok && group.Lparen < spec.Pos() && spec.Pos() < group.Rparen {
			opening, closing = "; var (", ")"
		}
	}
	if before != "" && opening == "" {
		r.insert(file, spec.Pos(), before+"; var ")
	} else if before != "" {
		r.insert(file, spec.Pos(), before+"; ")
	}
	declared := kind
	if spec.Type != nil {
		declared = file.of(spec.Type)
	}
	head := fmt.Sprintf("%s %s%s; func sutureFirst_%[4]s() { %[4]s = ", suffix, declared, closing, name)
	r.replace(file, spec.Names[0].End(), spec.Values[0].Pos(), head)
	// It must follow the edits inside the expression, of which some come later.
	r.edits[file] = append(r.edits[file], edit{offset(spec.End()), offset(spec.End()), " }" + opening, true})
	r.declare(file, "var sutureOnce_%s %s.Once", name, r.imported(file, "sync"))
	r.declare(file, "//go:noinline\nfunc %[1]s_suture() *%s { sutureOnce_%[1]s.Do(sutureFirst_%[1]s); return &%[1]s }", name, kind)
}
