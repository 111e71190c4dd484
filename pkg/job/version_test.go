package job

import (
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/base/jobtext"
)

const automatic = "name: a\ndata: {train: t.csv, target: t}\n"

func TestEveryReleaseIsAVersion(t *testing.T) {
	if got := defaults.Newest.Release(); got != buildinfo.Number {
		t.Errorf("the newest version is %s; add %s to package defaults", got, buildinfo.Number)
	}
}

func TestVersion(t *testing.T) {
	for lines, want := range map[string]defaults.Mark{
		``:                       {},
		`version: "0.9"`:         {Version: defaults.Release09},
		`version: 0.7`:           {Version: defaults.Release07},
		`version: 0.90`:          {Version: defaults.Release09},
		`version: 0.10`:          {Version: defaults.Release010},
		`version: "0.10"`:        {Version: defaults.Release010},
		"# lockstep: defaults 3": {Version: defaults.Release08},
	} {
		spec, err := Decode("job.yaml", []byte(automatic+lines), nil)
		if err != nil {
			t.Fatal(err)
		}
		if got := defaults.Of(spec).Mark; got != want {
			t.Errorf("%q has %+v, want %+v", lines, got, want)
		}
	}
}

func TestVersionsAreInTheOrderOfTheirReleases(t *testing.T) {
	if releases := defaults.Releases(); !slices.IsSortedFunc(releases, buildinfo.CompareReleases) || slices.IsSorted(releases) {
		t.Errorf("want the order of numbers, in which 0.10 follows 0.9: %q", releases)
	}
}

func TestAnOverrideKeepsTheLastZeroOfAVersion(t *testing.T) {
	spec, err := Decode("job.yaml", []byte(automatic+"version: 0.9"), []string{"version=0.10"})
	if err != nil {
		t.Fatal(err)
	}
	spec, err = spec.With(Setting{Path: "epochs", Value: 2})
	if err != nil {
		t.Fatal(err)
	}

	again, err := Decode("job.yaml", spec.Canonical(), nil)
	if err != nil || defaults.Of(again).Version != defaults.Release010 {
		t.Errorf("%v\n%s", err, spec.Canonical())
	}
}

func TestAWrongVersionIsTheOnlyProblem(t *testing.T) {
	for value, want := range map[string]string{
		`"0.99"`: "install a newer release", "0.20": "needs lockstep 0.20", "0.1": `"0.10" in quotes`, "3": `"0.9"`, "[]": "a list", "": "nothing",
	} {
		_, err := Decode("job.yaml", []byte("novelty: true\nversion: "+value), nil)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "novelty") {
			t.Errorf("version %s: got %v, want %q", value, err, want)
		}
	}
}

func TestFilesMeanTheSameInBothVersionsOfYAML(t *testing.T) {
	const (
		stored = "data: {target: y, positive: yes, columns: {NO: text, 7: text, 2020-01-02: date, e5: text, \"a: 1e5\": text}, header: true}\n" +
			"optimizer: {adam: {lr: 5e-05, epsilon: 1.5e-08}}\nedition: 10\n"
		portable = `data: {target: "y", positive: "yes", columns: {"NO": text, "7": text, "2020-01-02": date, e5: text, "a: 1e5": text}, header: true}` +
			"\noptimizer: {adam: {lr: 5.0e-05, epsilon: 1.5e-08}}\n"
	)
	for mark, want := range map[string]string{
		"# lockstep: resolved with defaults 4\n": "version: \"0.9\"\nresolved: true\n" + portable + "edition: 10\n",
		"":                                       portable + "edition: 10\n",
	} {
		if got := string(jobtext.File([]byte(stored + mark))); got != want {
			t.Errorf("got\n%swant\n%s", got, want)
		}
	}
}
