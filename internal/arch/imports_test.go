package arch

import (
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// rule is a row of the table in ARCHITECTURE.md: what some packages may import of this
// module, tests aside.
type rule struct {
	packages []string // path.Match patterns
	imports  []string // last elements of paths, or the first one of all below it; nil allows any
}

// rules reads the table, whose rows look like this:
//
//	| `pkg/client` | the Go SDK | secure, proto |
func rules(t *testing.T) []rule {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", "..", "ARCHITECTURE.md"))
	if err != nil {
		t.Fatal(err)
	}
	var all []rule
	for line := range strings.Lines(string(text)) {
		cells := strings.Split(strings.TrimSpace(line), " | ")
		if len(cells) != 3 || !strings.HasPrefix(line, "| `") {
			continue
		}
		r := rule{packages: strings.Split(strings.Trim(strings.ReplaceAll(cells[0], "`", ""), "| "), ", ")}
		switch list := strings.TrimSuffix(cells[2], " |"); list {
		case "any":
		case "–":
			r.imports = []string{}
		default:
			r.imports = strings.Split(list, ", ")
		}
		all = append(all, r)
	}
	return all
}

// has reports whether the row is about a package.
func (r rule) has(pkg string) bool {
	return slices.ContainsFunc(r.packages, func(pattern string) bool {
		matches, err := path.Match(pattern, pkg)
		return matches && err == nil
	})
}

// names reports whether name, in the last column, stands for a package.
func names(name, pkg string) bool { return path.Base(pkg) == name || strings.HasPrefix(pkg, name+"/") }

// libraries says which packages a library may appear in.
var libraries = map[string][]string{
	"google.golang.org/grpc": {"proto", "internal/cli", "internal/secure", "internal/node", "internal/bench", "internal/bulk", "internal/depot", "internal/e2e", "internal/session", "pkg/allreduce",
		"pkg/coordinator", "pkg/worker", "pkg/client"},
	"github.com/hashicorp/raft": {"pkg/coordinator"},
	"go.etcd.io/bbolt":          {"pkg/coordinator"},
	"github.com/prometheus":     {"internal/metrics"},
	"github.com/minio":          {"internal/remote"},
	"github.com/spf13/cobra":    {"cmd", "internal/cli", "internal/node", "internal/config"},
	"testing":                   {"pkg/allreduce/linktest", "internal/bench", "internal/e2e", "internal/onnx/onnxtest", "internal/alloctest", "internal/audittest", "internal/disktest", "internal/remote/s3test", "internal/released", "internal/session/sessiontest"},
}

func TestImportsInsideTheModule(t *testing.T) {
	used := map[string][]string{} // the packages that each package imports
	for _, s := range sources(t) {
		used[s.pkg] = append(used[s.pkg], s.inner()...)
	}
	for _, r := range rules(t) {
		var all []string
		for pkg, imports := range used {
			if !r.has(pkg) {
				continue
			}
			delete(used, pkg)
			all = append(all, imports...)
			for _, inner := range imports {
				if r.imports != nil && !slices.ContainsFunc(r.imports, func(name string) bool { return names(name, inner) }) {
					t.Errorf("ARCHITECTURE.md does not allow %s to import %s", pkg, inner)
				}
			}
		}
		for _, name := range r.imports {
			if !slices.ContainsFunc(all, func(inner string) bool { return names(name, inner) }) {
				t.Errorf("ARCHITECTURE.md allows %s to import %s, which it does not: take it out", strings.Join(r.packages, ", "), name)
			}
		}
	}
	for pkg := range used {
		t.Errorf("the table in ARCHITECTURE.md lacks package %s: say what it does and what it may import", pkg)
	}
}

// inner returns the packages of this module that a file imports; none for a test.
func (s source) inner() (paths []string) {
	for _, path := range s.imports() {
		if inner, ok := strings.CutPrefix(path, module); ok && !s.test {
			paths = append(paths, inner)
		}
	}
	return paths
}

func TestWhereLibrariesAppear(t *testing.T) {
	for _, s := range sources(t) {
		if s.test {
			continue
		}
		for _, path := range s.imports() {
			for lib, dirs := range libraries {
				if (path == lib || strings.HasPrefix(path, lib+"/")) && !within(s.pkg, dirs) {
					t.Errorf("%s: %s belongs in %s only", s.name, path, strings.Join(dirs, ", "))
				}
			}
		}
	}
}

func TestWorkerAndCoordinatorAreStrangers(t *testing.T) {
	for _, pair := range [][2]string{{"pkg/worker", "pkg/coordinator"}, {"pkg/coordinator", "pkg/worker"}} {
		for _, s := range sources(t) { // their tests too
			if s.pkg == pair[0] && slices.Contains(s.imports(), module+pair[1]) {
				t.Errorf("%s imports %s", s.name, pair[1])
			}
		}
	}
}
