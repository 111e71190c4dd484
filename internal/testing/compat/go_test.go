package compat

import (
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"maps"
	"os"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

const module = "github.com/lockstep-ml/lockstep/"

// publicPackages are the packages below pkg that the manual and the examples use.
var publicPackages = []string{"allreduce", "client", "coordinator", "job", "lockstep", "model", "nn", "nn/op", "shard", "tensor", "worker"}

// goAPI has the types of today's public packages.
type goAPI struct {
	files    *token.FileSet
	importer types.Importer
}

// loadGoAPI reads the compiler's export data, which are usually in the build cache already.
func loadGoAPI(t *testing.T) goAPI {
	t.Helper()
	list := exec.CommandContext(t.Context(), tier.Program(t, "go", "go.dev"), "list", "-export", "-deps", "-f", "{{.ImportPath}}\t{{.Export}}")
	for _, name := range publicPackages {
		list.Args = append(list.Args, module+"pkg/"+name)
	}
	list.Stderr = os.Stderr
	out, err := list.Output()
	noError(t, err)

	exports := map[string]string{}
	for line := range strings.Lines(string(out)) {
		name, file, _ := strings.Cut(strings.TrimSpace(line), "\t")
		exports[name] = file
	}
	files := token.NewFileSet()
	open := func(name string) (io.ReadCloser, error) { return os.Open(exports[name]) }
	return goAPI{files, importer.ForCompiler(files, "gc", open)}
}

// names returns the exported names of a public package, with the fields and methods of its types. The keys look like
// "model.Open" and "model.Model.Predict".
func (api goAPI) names(t *testing.T, name string) map[string]types.Object {
	t.Helper()
	pkg, err := api.importer.Import(module + "pkg/" + name)
	noError(t, err)

	all := map[string]types.Object{}
	for _, name := range pkg.Scope().Names() {
		object, key := pkg.Scope().Lookup(name), pkg.Name()+"."+name
		all[key] = object
		if _, isType := object.(*types.TypeName); !isType || !object.Exported() {
			continue
		}

		for _, receiver := range []types.Type{object.Type(), types.NewPointer(object.Type())} {
			for method := range types.NewMethodSet(receiver).Methods() {
				all[key+"."+method.Obj().Name()] = method.Obj()
			}
		}
		if fields, ok := object.Type().Underlying().(*types.Struct); ok {
			for field := range fields.Fields() {
				all[key+"."+field.Name()] = field
			}
		}
	}
	maps.DeleteFunc(all, func(_ string, object types.Object) bool { return !object.Exported() })
	return all
}

// deprecated reports whether the comment above a declaration of this module marks it as deprecated.
func (api goAPI) deprecated(t *testing.T, object types.Object) bool {
	t.Helper()
	at := api.files.Position(object.Pos())
	dir, ours := strings.CutPrefix(object.Pkg().Path(), module)
	if !ours {
		return false
	}
	text, err := os.ReadFile(path.Join(repository, dir, path.Base(at.Filename)))
	noError(t, err)

	lines := strings.Split(string(text), "\n")[:at.Line]
	first := len(lines) - 1
	for first > 0 && strings.HasPrefix(strings.TrimSpace(lines[first-1]), "//") {
		first--
	}
	return strings.Contains(strings.Join(lines[first:], "\n"), "Deprecated:")
}

// signature returns a type as text. It omits the names of a function's parameters, on which no caller depends.
func signature(typ types.Type) string {
	function, ok := typ.(*types.Signature)
	if !ok {
		return types.TypeString(typ, (*types.Package).Name)
	}

	var params, results []string
	for param := range function.Params().Variables() {
		params = append(params, signature(param.Type()))
	}
	for result := range function.Results().Variables() {
		results = append(results, signature(result.Type()))
	}
	if function.Variadic() {
		params[len(params)-1] = strings.Replace(params[len(params)-1], "[]", "...", 1)
	}
	return fmt.Sprintf("func(%s) (%s)", strings.Join(params, ", "), strings.Join(results, ", "))
}

// The manual refers to `go doc` for three packages, so it promises each of their names that is not deprecated.
func TestDocumentedPackagesStay(t *testing.T) {
	api := loadGoAPI(t)
	var today []string
	for _, pkg := range []string{"client", "model", "nn/op"} {
		names := api.names(t, pkg)
		for key, object := range names {
			owner := names[key[:strings.LastIndex(key, ".")]]
			if *record && (api.deprecated(t, object) || owner != nil && api.deprecated(t, owner)) {
				continue
			}
			if _, isType := object.(*types.TypeName); !isType {
				key += " " + signature(object.Type())
			}
			today = append(today, key)
		}
	}

	for _, line := range lostLines(t, "testdata/go.txt", today) {
		t.Errorf("the last release documents %s, which has changed or is gone. Restore it", line)
	}
}

// snippetScope declares the packages and variables that the manual's snippets use without declaring them.
const snippetScope = `package snippet

import (
	"context"
	"fmt"
	"os"

	"gonum.org/v1/gonum/mat"

	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/lockstep"
	"github.com/lockstep-ml/lockstep/pkg/model"
	"github.com/lockstep-ml/lockstep/pkg/nn/op"
)

var (
	ctx            context.Context
	err            error
	m              *model.Model
	spec           *job.Spec
	text, yamlText string
	x, y, newX     mat.Matrix
)

`

func TestDocumentedGoProgramsCompile(t *testing.T) {
	api := loadGoAPI(t)
	list := newChecklist(t, 10)
	programs := map[string][]string{}
	for name, text := range manual(t, ".go") {
		programs[path.Dir(name)] = append(programs[path.Dir(name)], text)
	}
	for page, text := range manual(t, ".md") {
		for i, code := range mentions("(?ms)^```go\\b[^\n]*\n(.*?)^```", text) {
			if strings.HasPrefix(code, "func ") {
				code = snippetScope + code
			} else if !strings.HasPrefix(code, "package ") {
				code = snippetScope + "func _() error {\n" + code + "return nil\n}\n"
			}
			programs[fmt.Sprintf("%s, snippet %d", page, i+1)] = []string{code}
		}
	}

	for name, texts := range programs {
		var files []*ast.File
		for _, text := range texts {
			file, err := parser.ParseFile(api.files, name, text, 0)
			noError(t, err)
			files = append(files, file)
		}

		// Snippets leave variables and imports unused, which the type checker reports as soft errors.
		var problems []string
		checker := types.Config{Importer: api.importer, Error: func(err error) {
			if problem, ok := err.(types.Error); !ok || !problem.Soft {
				problems = append(problems, err.Error())
			}
		}}
		_, _ = checker.Check(name, api.files, files, nil) // Error has received every error.
		list.checked++
		if problems != nil {
			t.Errorf("this Go code from the manual of the last release no longer compiles. Restore what it uses:\n%s", strings.Join(problems, "\n"))
		}
	}
}

// foreignName matches the names in the manual that belong to the standard library, PyTorch or Ollama.
var foreignName = regexp.MustCompile(`^(image|time|torch|autograd)\.|^nn\.(CrossEntropyLoss|Dropout|Linear|ModuleList|ReLU|Sequential)$|\.Modelfile$`)

// The manual's sentences name Go declarations, gRPC methods and Python classes, with or without their package or owner.
func TestDocumentedNamesStay(t *testing.T) {
	api := loadGoAPI(t)
	list := newChecklist(t, 100)
	today := slices.Concat(rpcNames(), pythonNames(t))
	for _, pkg := range publicPackages {
		today = slices.AppendSeq(today, maps.Keys(api.names(t, pkg)))
	}

	for page, text := range manual(t, ".md") {
		names := mentions("`((?:[a-z]+\\.)?[A-Z][a-z]\\w*\\.[a-zA-Z]\\w*|[a-z]+\\.[A-Z][a-z]\\w*)[`(]", text)
		if page == "docs/use/go.md" || page == "docs/reference/api.md" {
			names = append(names, mentions("`([A-Z][a-z]\\w*)`", text)...)
		}

		for _, name := range names {
			if foreignName.MatchString(name) {
				continue
			}
			exists := slices.ContainsFunc(today, func(full string) bool { return strings.HasSuffix("."+full, "."+name) })
			list.require(exists, name+" in "+page)
		}
	}
}
