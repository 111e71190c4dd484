package remedy_test

import (
	"encoding/json"
	"flag"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

var update = flag.Bool("update", false, "rewrite testdata/spellings.json")

const jobFile = "name: a\ndata: {train: a.csv, target: y}\n"

func awkwardNames() []string {
	return []string{"age", "Price ($)", "a.b[0]", "it's", `"quoted"`, "a=b", "`x`", "two\nlines", "end ", `C:\x`, "50% #1: {a,b}", "größe", "true", "12", "NAME", "a\u00a0b", "a  b"}
}

// spelling is a setting in the ways of Go's side, with the path and value that Python must get.
type spelling struct {
	Flag, JobFile, Go string
	Path              string
	Value             any
}

func spell(setting string, value any) spelling {
	s := spelling{Flag: setting, JobFile: remedy.JobFile.Spell(setting), Go: remedy.Go.Spell(setting), Value: value}
	s.Path, _, _ = strings.Cut(s.override(), "=")
	return s
}

// override returns the string in the spelling for Go, or "" if it has none.
func (s spelling) override() string {
	override, _ := strconv.Unquote(strings.TrimSuffix(strings.TrimPrefix(s.Go, "`Set: []string{"), "}`"))
	return override
}

// paste checks that the spellings for Go and for a job file give a field its value.
func (s spelling) paste(t *testing.T, field string) {
	t.Helper()
	want, _ := json.Marshal(s.Value)
	for line, overrides := range map[string][]string{"": {s.override()}, strings.Trim(s.JobFile, "`") + "\n": nil} {
		spec, err := job.Decode("job.yaml", []byte(jobFile+line), overrides)
		if err != nil {
			t.Fatalf("%q %q: %v", line, overrides, err)
		}
		if got, _ := json.Marshal(spec.Value(field)); string(got) != string(want) {
			t.Errorf("%q %q: %s is %s, want %s", line, overrides, field, got, want)
		}
	}
}

func TestSpellingsCanBePasted(t *testing.T) {
	var all []spelling
	for _, c := range []job.Setting{
		{Path: "precision", Value: "float32"},
		{Path: "data.header", Value: false},
		{Path: "data.name"},
		{Path: "optimizer.adam.lr", Value: 1e-5},
		{Path: "data.decimal", Value: ","},
		{Path: "data.separator", Value: "\t"},
		{Path: "data.missing_words", Value: append(awkwardNames(), "")},
		{Path: "data.test", Value: map[string]any{"path": "s3://b/my file.csv", "take": 5}},
	} {
		s := spell(remedy.Set(c.Path, c.Value), c.Value)
		s.paste(t, c.Path)
		all = append(all, s)
	}
	for _, name := range awkwardNames() {
		s := spell(remedy.Column(name, "ignore"), "ignore")
		s.paste(t, "data.columns."+name)
		all = append(all, s)
	}

	const golden = "testdata/spellings.json"
	got, _ := json.MarshalIndent(all, "", " ")
	if *update {
		if err := os.WriteFile(golden, got, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(golden)
	if diff := cmp.Diff(string(want), string(got)); err != nil || diff != "" {
		t.Errorf("%s (-want +got): %v\n%s", golden, err, diff)
	}
}

func TestOtherTextStays(t *testing.T) {
	const message = "--set epochs=x: run `lockstep demo --set epochs=2`, `--set a=1 --set b=2` or `--set '`"
	if got := remedy.JobFile.Spell(message); got != message {
		t.Errorf("got %s", got)
	}
}

func TestAdviceForTheCommandLine(t *testing.T) {
	const plain = "use one file\nthe next message"
	message := "use one file" + remedy.OnCommandLine("name the other with --test") + "\nthe next message"
	for way, want := range map[remedy.Way]string{remedy.Flag: message, remedy.Cmd: message, remedy.JobFile: plain, remedy.Go: plain} {
		if got := way.Spell(message); got != want {
			t.Errorf("way %d: got %q, want %q", way, got, want)
		}
	}
}

func FuzzSettings(f *testing.F) {
	for _, name := range awkwardNames() {
		f.Add(name)
	}
	f.Fuzz(func(t *testing.T, text string) {
		remedy.JobFile.Spell(text)
		if text == "" || text == "y" || len(text) > 1000 || !utf8.ValidString(text) {
			return
		}

		column := remedy.Column(text, "ignore")
		spell(column, "ignore").paste(t, "data.columns."+text)
		spell(remedy.Set("data.missing_words", []string{text}), []string{text}).paste(t, "data.missing_words")
		if got := remedy.Words("use (" + column + "), or"); !slices.Equal(got, []string{"use", "(" + column + "),", "or"}) {
			t.Errorf("a line may break within a setting: %q", got)
		}
	})
}
