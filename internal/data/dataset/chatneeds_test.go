package dataset

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/base/rules"
)

const pandasChats = "messages\n\"[{'role': 'user', 'content': 'a'}\n {'role': 'assistant', 'content': 'b', 'name': None}]\"\n"

func (d languageData) neededRules(t *testing.T) int {
	version, _ := NeededByChats(t.Context(), d.spec, d.root, int(rules.Newest), 0)
	return version
}

// withNewestRules returns a copy of the data with the newest rules.
func (d languageData) withNewestRules() languageData {
	o := *d.spec.Options.(*Language)
	o.Rules = int(rules.Newest)
	d.spec.Options = &o
	return d
}

// All rules read these files alike, but only the newest keep a job from the releases that refuse them.
func TestChatsThatEarlierReleasesRefuse(t *testing.T) {
	const one, record = "^?a$\n![b$]", `{"prompt": "a", "completion": "b"}`
	for _, c := range []struct{ file, content, want string }{
		{"a.csv", pandasChats, one},
		{"a.jsonl", strings.Repeat(`[{"from": "human", "value": "a"}, {"from": "gpt", "value": "b"}]`+"\n", 2), one},
		{"a.json", `{"data": [` + record + "]}", one},
		{"a.json", `{"x": ` + record + `, "y": ` + record + "}", one},
		{"a.jsonl", corrected(`"content": "bb", "weight": false`), secondAnswer},
		{"a.jsonl", corrected(`"content": [{"type": "text", "content": "bb"}]`), bothAnswers},
		{"a.jsonl", `{"instruction": "c", "output": "dd", "history": "[['a', 'bb']]"}`, bothAnswers},
	} {
		d := tableData(t, c.file, c.content, Language{Table: true})
		if got := d.neededRules(t); got != int(rules.ForeignChats) {
			t.Errorf("%s needs the rules %d", c.content, got)
		}
		for _, d := range []languageData{d, d.withNewestRules()} {
			got, _, seen := d.records(t)
			checkWarning(t, c.content, seen.Warnings, "")
			if got[0] != c.want {
				t.Errorf("%s gives %q, want %q", c.content, got, c.want)
			}
		}
	}

	for content, want := range map[string]rules.Version{
		strings.Replace(twoTurns, `"user", "content": "c"`, `"ipython", "content": "c"`, 1): rules.ForeignChats,
		"[" + record + ",\n" + record + "]":                                                 rules.Default,
	} {
		if got := newLanguageData(t, "a.json", content, 64, "").neededRules(t); got != int(want) {
			t.Errorf("%s needs the rules %d, want %d", content, got, want)
		}
	}
}

func TestToolsBesideTheTextOfAConversation(t *testing.T) {
	d := newLanguageData(t, "a.jsonl", `{"conversations": [{"from": "human", "value": "a"}, {"from": "gpt", "value": "b"}], "tools": [{"name": "f"}], "text": "a b"}`, 64, "")
	if got := d.neededRules(t); got != int(rules.ForeignChats) {
		t.Errorf("it needs the rules %d", got)
	}
	if _, _, err := Inspect(t.Context(), d.spec, d.root); err == nil || !strings.Contains(err.Error(), "data.rules=7") {
		t.Errorf("earlier rules give %v", err)
	}
}

func TestOnlyTheRecordsOfAJobDecideItsNeeds(t *testing.T) {
	other := corrected(`"train": false, "content": "b"`) + "\n" + letterChat(1, 100)
	d := newLanguageData(t, "a.jsonl", other+letterChat(1, 1)+other, 64, "")
	for _, c := range []struct {
		skip, take    int64
		rules, length int
	}{{2, 1, 5, 64}, {2, 2, 7, 64}, {1, 1, 5, 128}, {0, 0, 7, 128}} {
		d.spec.Train.Skip, d.spec.Train.Take = c.skip, c.take
		if version, length := NeededByChats(t.Context(), d.spec, d.root, int(rules.Newest), 300); version != c.rules || length != c.length {
			t.Errorf("%+v: the rules %d and the length %d", c, version, length)
		}
	}
}

func TestATableOfChatsIsRecognizedByItsRules(t *testing.T) {
	for _, content := range []string{pandasChats, "instruction,output,text\na,b,q a r b\n"} {
		d := newLanguageData(t, "a.csv", content, 64, "")
		earlier, newest := d.spec.HoldsChats(t.Context(), d.root), d.withNewestRules().spec.HoldsChats(t.Context(), d.root)
		if earlier || !newest {
			t.Errorf("%q holds chats: %v by earlier rules, %v by the newest", content, earlier, newest)
		}
	}
}

func TestAPromptThatIsReinterpretedGetsAWarning(t *testing.T) {
	d := newLanguageData(t, "a.jsonl", `{"prompt": "[{\"role\": \"user\", \"content\": \"a\"}]", "completion": "safe"}`, 64, "")
	got, _, seen := d.withNewestRules().records(t)
	checkWarning(t, "a judge's data", seen.Warnings, "put an instruction before it, or use `--set data.rules=5`")
	if want := "^?a$\n![safe$]"; got[0] != want {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestTheSummaryCountsMaskedAnswersByKey(t *testing.T) {
	masked, both := corrected(`"content": "bb", "masked": true`)+"\n", corrected(`"content": "bb", "weight": 1, "loss": 0`)+"\n"
	_, _, seen := newLanguageData(t, "a.jsonl", masked+both+masked, 64, "").withNewestRules().records(t)
	if got, want := seen.Train.Text.String(), `; 2 answers masked by "masked"; 1 answer masked by "loss"`; !strings.Contains(got, want) {
		t.Errorf("%s, want %s", got, want)
	}
	checkWarning(t, "contradiction", seen.Warnings, `"loss" against "weight"`)
}

func TestTheWarningOfTheLengthForSmallLosses(t *testing.T) {
	for content, want := range map[string]string{
		`{"prompt": "` + strings.Repeat("a", 99) + `", "completion": "b"}`: "parts of prompts, but no answer tokens, are lost",
		strings.Repeat(letterChat(1, 57), 1100) + letterChat(1, 59):        "less than 0.1% of the answer tokens are lost",
	} {
		_, _, seen := newLanguageData(t, "a.jsonl", content, 64, "").batch(t)
		checkWarning(t, want, seen.Warnings, want)
	}
}

func TestOnlyADamagedFileOfChatsIsCalledSo(t *testing.T) {
	const list = `[{"prompt": "a", "completion": "b"}]`
	for content, want := range map[string]string{
		string(packed([]byte(`{"a": ` + list + `, "b": ` + list + "}"))): "lists of records (a, b)",
		string(packed([]byte(list))[:30]):                                "gzip file is incomplete",
	} {
		d := newLanguageData(t, "a.json.gz", content, 64, "")
		_, _, err := Inspect(t.Context(), d.spec, d.root)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "gzip") != strings.Contains(want, "gzip") || strings.Count(err.Error(), "a.json.gz") != 1 {
			t.Errorf("%v, want %s", err, want)
		}
	}
}

// newPrompts returns the ids and the warnings of a file of prompts.
func (d languageData) newPrompts(t *testing.T, name, content string) (ids []string, warnings []Warning) {
	t.Helper()
	_, m, _ := d.batch(t)
	file := filepath.Join(d.root, name)
	if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}

	s, err := StreamRecords(d.spec, file, m)
	if err == nil {
		err = s.Each(t.Context(), func(r *Record) error {
			ids, warnings = append(ids, r.ID), slices.Concat(warnings, r.Warnings)
			if r.Err != nil {
				return r.Err
			}
			return nil
		})
	}
	if err != nil {
		t.Fatal(err)
	}
	return ids, warnings
}

func TestPromptsKeepTheKeysOfTheirJSON(t *testing.T) {
	ids, _ := newLanguageData(t, "a.jsonl", twoTurns, 64, "").newPrompts(t, "new.json", `{"x7": {"prompt": "a"}, "x3": {"prompt": "b"}}`)
	if diff := cmp.Diff([]string{"x7", "x3"}, ids); diff != "" {
		t.Error(diff)
	}
}

func TestOneWarningNamesPromptsThatNewerRulesReadDifferently(t *testing.T) {
	d := newLanguageData(t, "a.jsonl", twoTurns, 64, "")
	spelled := strings.Repeat(`{"prompt": "[{'role': 'user', 'content': 'a'}]"}`+"\n", 2)

	_, warnings := d.newPrompts(t, "new.jsonl", spelled)
	checkWarning(t, "uses an older version of the parsing rules", warnings, "data.rules=7")
	_, warnings = d.withNewestRules().newPrompts(t, "new.jsonl", spelled)
	checkWarning(t, "the newest rules", warnings, "")
	_, warnings = d.newPrompts(t, "new.jsonl", corrected(`"content": "bb", "train": false`))
	checkWarning(t, "a mask, which no prompt depends on", warnings, "")
}

func TestRolesInAnyCaseAndWithSpaces(t *testing.T) {
	const loose = `[{"role": " user ", "content": "a"}, {"role": "Assistant", "content": "b"}]`
	for _, content := range []string{`{"messages": ` + loose + "}", `{"conversations": [{"from": "HUMAN", "value": "a"}, {"from": "GPT\t", "value": "b"}]}`} {
		d := newLanguageData(t, "a.jsonl", content, 64, "")
		if got, _, _ := d.records(t); got[0] != "^?a$\n![b$]" {
			t.Errorf("%s gives %q", content, got)
		}
		if got := d.neededRules(t); got != int(rules.CleanedChats) {
			t.Errorf("%s needs the rules %d, which do not keep it from release 0.11", content, got)
		}
	}

	// Release 0.11 trained on these files as plain text, so its rules must still do so.
	table := newLanguageData(t, "a.csv", "messages\n\""+strings.ReplaceAll(loose, `"`, `""`)+"\"\n", 64, "")
	prompt := newLanguageData(t, "a.jsonl", `{"prompt": "[{\"role\": \"USER\", \"content\": \"a\"}]", "completion": "b"}`, 64, "")
	for version, want := range map[rules.Version]bool{rules.ForeignChats: false, rules.CleanedChats: true} {
		table.spec.Options.(*Language).Rules, prompt.spec.Options.(*Language).Rules = int(version), int(version)
		if got := table.spec.HoldsChats(t.Context(), table.root); got != want {
			t.Errorf("rules %d: the table holds chats: %v", version, got)
		}
		if got, _, _ := prompt.records(t); (got[0] == "^?a$\n![b$]") != want {
			t.Errorf("rules %d: the prompt gives %q", version, got)
		}
	}
}
