package arch

import (
	"os"
	"path"
	"slices"
	"strings"
	"testing"
)

// rule is a row of the table in docs/packages.md: what some packages may import of this
// module, tests aside.
type rule struct {
	packages []string // directories, with all packages below them
	imports  []string // last elements of the directories of earlier rows; nil allows any
}

// rules reads the table, whose rows look like this:
//
//	| `pkg/client` | the Go SDK | secure, proto |
func rules(t *testing.T) []rule {
	t.Helper()
	text, err := os.ReadFile("../../../docs/packages.md")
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

// resolve returns the directory that a name in the last column stands for, or "" if no row has it.
func resolve(rows []rule, name string) string {
	for _, r := range rows {
		for _, dir := range r.packages {
			if path.Base(dir) == name {
				return dir
			}
		}
	}
	return ""
}

// libraries says which packages a library may appear in.
var libraries = map[string][]string{
	"google.golang.org/grpc": {"proto", "internal/workflow/backup", "internal/cli", "internal/connection/connect", "internal/transport/secure", "internal/node/daemon", "internal/bench", "internal/transport/rawgrpc", "internal/storage/blobstore", "internal/testing/e2e", "internal/transport/session", "internal/transport/tunnel", "internal/transport/join", "internal/transport/refusal", "pkg/allreduce",
		"pkg/coordinator", "pkg/worker", "pkg/client", "examples/data-parallel"},
	"github.com/klauspost/cpuid":    {"pkg/tensor"},
	"github.com/hashicorp/raft":     {"pkg/coordinator"},
	"go.etcd.io/bbolt":              {"pkg/coordinator", "internal/tracking/runs"},
	"github.com/chromedp":           {"internal/testing/browser"},
	"github.com/prometheus":         {"internal/tracking/metrics"},
	"github.com/parquet-go":         {"internal/format/parquetfile"},
	"github.com/andybalholm/brotli": {"internal/format/parquetfile"},
	"github.com/klauspost/compress": {"internal/format/parquetfile", "internal/base/filekind"},
	"github.com/gofrs/flock":        {"internal/storage/filelock"},
	"github.com/mattn/go-runewidth": {"internal/userio/wrap"},
	"github.com/cenkalti/backoff":   {"internal/storage/retry"},
	"github.com/minio":              {"internal/storage/remote"},
	"github.com/spf13/cobra":        {"cmd", "internal/cli", "internal/node/daemon", "internal/node/service", "internal/userio/config", "internal/userio/wrap"},
	"testing":                       {"internal/testing/linktest", "internal/bench", "internal/testing/e2e", "internal/format/onnx/onnxtest", "internal/testing/hubtest", "internal/testing/oserr", "internal/testing/tier", "internal/testing/alloctest", "internal/testing/audittest", "internal/testing/disktest", "internal/storage/remote/s3test", "internal/transport/session/sessiontest"},
}

func TestImportsInsideTheModule(t *testing.T) {
	used := map[string][]string{} // the packages that each package imports
	for _, s := range sources(t) {
		used[s.pkg] = append(used[s.pkg], s.inner()...)
	}
	rows := rules(t)
	for i, r := range rows {
		allowed := slices.Clone(r.packages)
		for _, name := range r.imports {
			dir := resolve(rows[:i], name)
			if dir == "" {
				t.Errorf("docs/packages.md allows %s to import %s, which is not in a row above it", r.packages, name)
			}
			allowed = append(allowed, dir)
		}
		for pkg, imports := range used {
			if !within(pkg, r.packages) {
				continue
			}
			delete(used, pkg)
			for _, inner := range imports {
				if r.imports != nil && !within(inner, allowed) {
					t.Errorf("docs/packages.md does not allow %s to import %s", pkg, inner)
				}
			}
		}
	}
	for pkg := range used {
		t.Errorf("the table in docs/packages.md lacks package %s: say what it does and what it may import", pkg)
	}
}

// inner returns the packages of this module that a file imports; none for a test. Packages of test
// helpers, such as s3test, may use the tiers.
func (s source) inner() (paths []string) {
	for _, path := range s.imports() {
		if inner, ok := strings.CutPrefix(path, module); ok && !s.test && !(inner == "internal/testing/tier" && strings.HasSuffix(s.pkg, "test")) {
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

// TestOnlyTheTableKnowsTheTasks allows one exception: pkg/model/tasks.go has the released names that forward to them.
func TestOnlyTheTableKnowsTheTasks(t *testing.T) {
	shared := []string{"internal/task/tasks", "internal/task/answer", "internal/task/draft", "internal/task/finetune", "internal/task/heldout", "internal/task/anomaly/detector"}
	for _, s := range sources(t) {
		for _, inner := range s.inner() {
			if strings.HasPrefix(inner, "internal/task/") && !slices.Contains(shared, inner) && !within(s.pkg, []string{"internal/task"}) && s.name != "pkg/model/tasks.go" {
				t.Errorf("%s imports %s; add a hook to task.Task instead", s.name, inner)
			}
		}
	}
}
