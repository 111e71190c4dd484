package buildinfo

import (
	"fmt"
	"os"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/base/edition"
)

func TestEveryBuildHasTheNumber(t *testing.T) {
	clone := []debug.BuildSetting{{Key: "vcs.revision", Value: "1a2b3c4d5e6f00000000"}}
	for name, c := range map[string]struct {
		info debug.BuildInfo
		want string
	}{
		"go run":            {debug.BuildInfo{Main: debug.Module{Version: "(devel)"}}, Number},
		"go build":          {debug.BuildInfo{Settings: clone}, Number + "+1a2b3c4d5e6f"},
		"go install @main":  {debug.BuildInfo{Main: debug.Module{Version: "v0.0.0-20260102150405-1a2b3c4d5e6f"}}, Number + "+1a2b3c4d5e6f"},
		"go install at tag": {debug.BuildInfo{Main: debug.Module{Version: "v" + Number + ".0"}}, Number},
	} {
		if got := versionOf(&c.info); got != c.want {
			t.Errorf("%s: the version is %s, want %s", name, got, c.want)
		}
	}
}

func TestChangelogAndPythonClientHaveTheNumber(t *testing.T) {
	for file, want := range map[string]string{
		"CHANGELOG.md":          fmt.Sprintf("\n## %s (edition %d", Number, edition.Newest),
		"python/pyproject.toml": fmt.Sprintf("\nversion = \"%s.0\"", Number),
	} {
		text, err := os.ReadFile("../../../" + file)
		if err != nil || !strings.Contains(string(text), want) {
			t.Errorf("%s lacks %q (%v)", file, want, err)
		}
	}
}
