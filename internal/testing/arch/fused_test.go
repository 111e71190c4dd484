package arch

import (
	"fmt"
	"go/ast"
	"go/token"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// On arm64 the compiler may turn x*y + z into one instruction, which rounds once. amd64
// rounds twice, so the last bit of the result can differ, and a cluster of both would
// blame a healthy machine. An explicit conversion of the product prevents it.
func TestNoProductIsFusedIntoASum(t *testing.T) {
	tier.From(t, tier.All) // compiles the whole module for arm64
	for _, s := range fusedSums(t, "./...") {
		t.Errorf("%s: arm64 fuses a product into a sum here and rounds only once: convert the product, "+
			"as in float64(x*y) + z, or call math.FMA to round once on all machines", s)
	}
}

func TestFusedSumsAreFound(t *testing.T) {
	got := fusedSums(t, "./internal/testing/arch/testdata/fused")
	if want := []string{"internal/testing/arch/testdata/fused/fused.go:7: fuses"}; !slices.Equal(got, want) {
		t.Errorf("fused sums are reported at %q, want %q", got, want)
	}
}

// fusedLine matches the line that the compiler writes for each sum that it fuses: the position, after
// those of the calls that were inlined around it.
var fusedLine = regexp.MustCompile(`(?m)^fmahash triggered (?:.*; )?(.+):(\d+):\d+ [01]+$`)

// fusedSums returns the place and function of each sum in the packages that the compiler
// fuses on arm64. Calls of math.FMA are not among them.
func fusedSums(t *testing.T, packages string) []string {
	t.Helper()
	root := filepath.Join("..", "..", "..")
	build := exec.Command(tier.Program(t, "go", "go.dev"), "list", "-export", "-gcflags=-d=fmahash=vy", packages)
	build.Dir, build.Env = root, append(os.Environ(), "GOOS=linux", "GOARCH=arm64", "CGO_ENABLED=0")
	report, err := build.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %v\n%s", build, err, report)
	}
	var out []string
	for _, m := range fusedLine.FindAllSubmatch(report, -1) {
		file, number := strings.TrimPrefix(string(m[1]), module), string(m[2]) // module is there with -trimpath
		line, err := strconv.Atoi(number)
		if err != nil {
			t.Fatal(err)
		}
		s, err := parse(root, filepath.Join(root, file))
		if err != nil {
			t.Fatal(err)
		}
		out = append(out, fmt.Sprintf("%s:%d: %s", file, line, s.functionAt(line)))
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// functionAt names the function that a line belongs to.
func (s source) functionAt(line int) string {
	at := func(p token.Pos) int { return s.set.Position(p).Line }
	for _, d := range s.file.Decls {
		if f, ok := d.(*ast.FuncDecl); ok && at(f.Pos()) <= line && line <= at(f.End()) {
			return f.Name.Name
		}
	}
	return "a variable"
}
