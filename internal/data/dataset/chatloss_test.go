package dataset

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/base/rules"
)

// checkWarning checks that there is one warning with a text, or none for "".
func checkWarning(t *testing.T, name string, got []Warning, want string) {
	t.Helper()
	if want == "" && len(got) > 0 || want != "" && (len(got) != 1 || !strings.Contains(got[0].Message, want)) {
		t.Errorf("%s: the warnings are %v, want %q", name, got, want)
	}
}

// corrected is a chat whose first answer has more members.
func corrected(members string) string {
	return strings.Replace(twoTurns, `"content": "bb"`, members, 1)
}

const bothAnswers, secondAnswer = "^?a$\n![bb$]\n?c$\n![dd$]", "^?a$\n!bb$\n?c$\n![dd$]"

// The newest rules read these records as they are meant. Earlier ones read them as their releases did, and warn.
func TestRecordsThatNeedTheNewestRules(t *testing.T) {
	const one = "^?a$\n![b$]"
	for _, c := range []struct{ file, content, want, released string }{
		{"a.jsonl", corrected(`"content": "bb", "train": false`), secondAnswer, bothAnswers},
		{"a.jsonl", corrected(`"content": "bb", "loss_weight": 0.0`), secondAnswer, bothAnswers},
		{"a.jsonl", corrected(`"content": "bb", "loss": false`), secondAnswer, bothAnswers},
		{"a.jsonl", corrected(`"content": "bb", "loss_scale": 0`), secondAnswer, bothAnswers},
		{"a.jsonl", corrected(`"content": "bb", "step_loss_mask": 0`), secondAnswer, bothAnswers},
		{"a.jsonl", corrected(`"content": "bb", "loss_mask": 0`), secondAnswer, bothAnswers},
		{"a.jsonl", corrected(`"content": [{"type": "text", "content": "bb"}], "masked": true`), secondAnswer, bothAnswers},
		{"a.jsonl", corrected(`"content": [{"type": "text", "text": "bb", "train": false}]`), secondAnswer, bothAnswers},
		{"a.jsonl", corrected(`"content": "bb", "train_detail": [{"begin_offset": 0, "end_offset": 1, "train": false}]`), secondAnswer, bothAnswers},
		{"a.jsonl", `{"instruction": "a", "input": "", "output": "b", "text": "q a r b"}`, one, "^[q a r b$]"},
		{"a.jsonl", `{"conversations": [{"from": "human", "value": "a"}, {"from": "gpt", "value": "b"}], "text": "a b"}`, one, "^[a b$]"},
		{"a.csv", "prompt,completion\n\"[{'from':'user','value':'a'}]\",\"[{'from':'gpt','value':'b'}]\"\n", one, "^?___from___user___value___a___$\n![___from___gpt___value___b___$]"},
		{"a.jsonl", `{"prompt": "a", "completion": "[{\"from\":\"gpt\",\"value\":\"b\"}]"}`, one, "^?a$\n![___from___gpt___value___b___$]"},
	} {
		d := tableData(t, c.file, c.content, Language{Table: true})
		d.spec.Options.(*Language).Tokenizers[0].Length = 128
		if got := d.neededRules(t); got != int(rules.ForeignChats) {
			t.Errorf("%s needs the rules %d", c.content, got)
		}
		got, _, seen := d.records(t)
		checkWarning(t, c.content, seen.Warnings, "data.rules=7")

		d.spec.Options.(*Language).Rules = int(rules.Newest)
		newest, _, seen := d.records(t)
		checkWarning(t, c.content, seen.Warnings, "")
		if diff := cmp.Diff([]string{c.released, c.want}, append(got, newest...)); diff != "" {
			t.Errorf("%s: %s", c.content, diff)
		}
	}
}

func TestRecordsThatAllRulesReadAlike(t *testing.T) {
	for _, c := range []struct{ file, content, want, warning string }{
		{"a.jsonl", corrected(`"content": "bb", "train": true, "loss_weight": 1.0, "masked": false, "loss": null`), bothAnswers, ""},
		{"a.jsonl", corrected(`"content": "bb", "loss_weight": 0.5`), bothAnswers, `masks are ignored in 1 conversation (this is the first): "loss_weight".`},
		{"a.jsonl", corrected(`"content": "bb", "train_detail": [{"train": false}, {"train": true}]`), bothAnswers, `: "train_detail".`},
		{"a.jsonl", corrected(`"content": [{"type": "text", "text": "b", "weight": 0}, {"type": "text", "text": "b"}]`),
			strings.Replace(bothAnswers, "bb", "b\nb", 1), `"weight" on a part`},
		{"a.jsonl", strings.Replace(twoTurns, `"c"`, `"c", "train": true`, 1), bothAnswers, `"train" on a message of the user`},
		{"a.jsonl", strings.Replace(twoTurns, `"c"`, `"c", "loss_weight": 0`, 1), bothAnswers, ""},
		{"a.jsonl", twoTurns + "\n" + `{"prompt": "a", "completion": [{"role": "assistant", "content": "b", "weight": 0}]}`, bothAnswers, "skipped 1 conversation"},
		{"a.jsonl", `{"instruction": "a", "output": "b", "text": "b"}`, "^[b$]", `"text" differs from the record's conversation`},
		{"a.jsonl", `{"instruction": "a", "output": "new", "text": "q a r old"}`, "^[q a r old$]", `to train on the conversation, remove "text"`},
		{"a.jsonl", `{"text": "b"}` + "\n" + `{"instruction": "", "output": "", "text": ""}`, "^[b$]", `are ignored in 1 line`},
		{"a.jsonl", `{"instruction": "a", "text": "b"}`, "^[b$]", `are ignored in 1 line (this is the first): "instruction"`},
		{"a.jsonl", `{"loss_mask": [0, 0, 0, 1], ` + twoTurns[1:], bothAnswers, `masks are ignored in 1 conversation (this is the first): "loss_mask" on the record.`},
		{"a.jsonl", corrected(`"content": "bb", "loss_mask": [0, 1]`), bothAnswers, `: "loss_mask".`},
		{"a.jsonl", `{"prompt": "[{'from':'gpt','value':''}]", "completion": "b"}`, "^?___from___gpt___value______$\n![b$]", "is read as a single message"},
		{"a.jsonl", corrected(`"content": "bb", "weight": 0, "loss": 1`), secondAnswer, `contradict each other in 1 conversation (this is the first): "weight" against "loss"`},

		{"a.jsonl", corrected(`"content": ""`), strings.Replace(bothAnswers, "bb", "", 1), "1 of 2 answers is empty"},
		{"a.jsonl", `{"prompt": "a", "completion": "nan"}`, "^?a$\n![nan$]", `or "nan"`},
		{"a.jsonl", `{"prompt": "a", "completion": "[{'role': 'gpt'"}`, "^?a$\n![___role__ _gpt_$]", "model is trained on a serialized conversation"},
		{"a.jsonl", `{"text": "[{'role': 'user'}]"}`, "^[___role__ _user___$]", "model is trained on a serialized conversation"},
		{"a.jsonl", `{"prompt": "abcdefghijklmnop", "completion": "abcdefghijklmnop q"}`, "^?abcdefghijklmnop$\n![abcdefghijklmnop q$]", "learns to repeat"},
		{"a.txt", `{"text": "a"}`, "^[__text__ _a__$]", "end in .jsonl"},
		{"a.txt", "prompt,completion\na,b", "^[prompt_completion\na_b$]", "end in .csv"},
		{"a.txt", `[{"role": "a"}]`, "^[___role__ _a___$]", "end in .jsonl"},
		{"a.txt", `{'text': 'a'}`, "^[__text__ _a__$]", "json.dumps"},
		{"a.txt", `{"question": "a"}`, "^[__question__ _a__$]", "end in .jsonl"},
		{"a.txt", "messages\n\"[{", "^[messages\n___$]", "end in .csv"},
		{"a.txt", "messages\na", "^[messages\na$]", ""},
		{"a.txt", "a prompt and its completion\n", "^[a prompt and its completion\n$]", ""},
	} {
		d := tableData(t, c.file, c.content, Language{Table: true})
		if got := d.neededRules(t); got != int(rules.Default) {
			t.Errorf("%s needs the rules %d", c.content, got)
		}
		for _, d.spec.Options.(*Language).Rules = range []int{0, int(rules.Newest)} {
			got, _, seen := d.records(t)
			checkWarning(t, c.content, seen.Warnings, c.warning)
			if diff := cmp.Diff([]string{c.want}, got); diff != "" {
				t.Errorf("%s: %s", c.content, diff)
			}
		}
	}
}

func TestChatsInTheJSONOfTables(t *testing.T) {
	const a, b = `{"prompt": "a", "completion": "b"}`, `{"prompt": "c", "completion": "d", "system": NaN}`
	for _, text := range []string{
		a + "\n" + b,
		"[" + a + ",\n" + b + ",]",
		"{\n" + a[1:] + "{\n" + b[1:],
		`{"version": 1, "data": [` + a + ", " + b + "]}",
		`{"test": [` + a + `], "train": [` + a + ", " + b + "]}",
		`[{"from": "human", "value": "a"}, {"from": "gpt", "value": "b"}]` + "\n" + b,
		`{"x": ` + a + `, "y": ` + b + "}",
		`{"prompt": {"0": "a", "1": "c"}, "completion": {"0": "b", "1": "d"}}`,
		`{"columns": ["prompt", "completion"], "index": [0, 1], "data": [["a", "b"], ["c", "d"]]}`,
		`{"messages": {"0": [{"from": "human", "value": "a"}, {"from": "gpt", "value": "b"}], "1": [{"from": "human", "value": "c"}, {"from": "gpt", "value": "d"}]}}`,
	} {
		got, _, seen := newLanguageData(t, "a.json", text, 64, "").records(t)
		checkWarning(t, text, seen.Warnings, "")
		if diff := cmp.Diff([]string{"^?a$\n![b$]", "^?c$\n![d$]"}, got); diff != "" {
			t.Errorf("%s: %s", text, diff)
		}
	}

	if got, _, _ := newLanguageData(t, "a.json", "{\n"+twoTurns[1:], 64, "").records(t); len(got) != 1 || got[0] != bothAnswers {
		t.Errorf("one indented conversation gives %q", got)
	}
}

func letterChat(turns, letters int) string {
	turn := fmt.Sprintf(`{"role": "user", "content": "a"}, {"role": "assistant", "content": %q}`, strings.Repeat("b", letters))
	return `{"messages": [` + strings.Repeat(turn+", ", turns-1) + turn + "]}\n"
}

func TestOneWarningGivesTheLostAnswersOfAllSplits(t *testing.T) {
	d := newLanguageData(t, "a.jsonl", letterChat(1, 9)+letterChat(3, 19)+letterChat(1, 99), 32, "")
	d.spec.Test.Path = "a.jsonl"
	for context, advice := range map[int]string{0: "to keep everything, use `--set data.length=128`", 110: "data.length=110", 64: "needs 105 tokens; to raise the limit to the model's maximum, use `--set data.length=64`", 32: "split the conversations"} {
		d.spec.Options.(*Language).Context = context
		_, _, seen := d.records(t)

		var ofLength []Warning
		for _, w := range seen.Warnings {
			if w.Field == "data.length" {
				ofLength = append(ofLength, w)
			}
		}
		checkWarning(t, "140 of 170 tokens", ofLength, "82.4% of the answer tokens are lost because records are limited to 32 tokens: 1 conversation skipped, and 1 conversation shortened")
		checkWarning(t, fmt.Sprint("context ", context), ofLength, advice)
	}
}

// Qwen3 gives each answer a record, with the reasoning of that answer alone.
func TestTheAdvisedLengthKeepsEverything(t *testing.T) {
	g := readChatGolden(t)
	r := rand.New(rand.NewPCG(9, 10))
	for range 8 {
		turns := []string{`{"role": "user", "content": "a"}, {"role": "assistant", "content": "b"}`}
		for range 2 + r.IntN(4) {
			turns = append(turns, fmt.Sprintf(`{"role": "user", "content": %q}, {"role": "assistant", "reasoning_content": %q, "content": "b"}`,
				strings.Repeat("q", r.IntN(90)), strings.Repeat("z", 40+r.IntN(900))))
		}
		d, o := g.data(t, "qwen3", "a.jsonl", `{"messages": [`+strings.Join(turns, ", ")+"]}")

		o.Tokenizers[0].Length = 64
		_, _, cut := d.batch(t)
		advice := regexp.MustCompile(`^([\d.]+)% .*data.length=(\d+)`).FindStringSubmatch(cut.Warnings[0].Message)
		percent, _ := strconv.ParseFloat(advice[1], 64)
		o.Tokenizers[0].Length, _ = strconv.Atoi(advice[2])

		_, _, whole := d.batch(t)
		lost := 100 - 100*float64(cut.Train.Text.Targets)/float64(whole.Train.Text.Targets)
		if spare := o.Tokenizers[0].Length - whole.Train.Text.Longest; len(whole.Warnings) > 0 || spare > 192 || percent < lost-1 || percent > lost+1 {
			t.Errorf("%v; %.1f%% were lost, the longest has %d tokens, and then %v", cut.Warnings, lost, whole.Train.Text.Longest, whole.Warnings)
		}
	}
}

func TestALongHistoryIsNotShortenedMessageByMessage(t *testing.T) {
	cost := func(turns int) float64 {
		history := strings.TrimSuffix(strings.TrimPrefix(letterChat(turns, 40), `{"messages": `), "]}\n")
		d := newLanguageData(t, "a.jsonl", twoTurns+"\n"+`{"prompt": `+history+`, {"role": "user", "content": "a"}], "completion": "b"}`, 64, "")
		return testing.AllocsPerRun(1, func() { d.batch(t) })
	}
	if short, long := cost(20), cost(80); long > 6*short {
		t.Errorf("20 turns take %.0f allocations, and 80 take %.0f", short, long)
	}
}

func TestNeededLength(t *testing.T) {
	for _, c := range []struct {
		name, content string
		want          int
	}{
		{"short", letterChat(1, 58), 64},
		{"one token more", letterChat(1, 59), 128},
		{"later turns", letterChat(5, 40), 256},
		{"beyond the limit", letterChat(20, 40), 300},
		{"nothing fits", letterChat(1, 400), 300},
		{"an outlier", strings.Repeat(letterChat(1, 50), 300) + letterChat(1, 100), 64},
		{"sorted by length", strings.Repeat(letterChat(1, 1), 1100) + strings.Repeat(letterChat(1, 100), 9), 128},
		{"periodic", strings.Repeat(letterChat(1, 1)+letterChat(1, 100), 1100), 128},
		{"documents", `{"text": "` + strings.Repeat("a", 999) + `"}`, 64},
	} {
		d := newLanguageData(t, "a.jsonl", c.content, 64, "")
		if _, got := NeededByChats(t.Context(), d.spec, d.root, 0, 300); got != c.want {
			t.Errorf("%s: %d, want %d", c.name, got, c.want)
		}
	}
}

func TestMarksAreFoundAfterARecordThatOnlyOlderRulesRead(t *testing.T) {
	marked := `{"messages": [{"role": "user", "content": "a"}, {"role": "assistant", "content": "b", "train": false}]}`
	d := newLanguageData(t, "a.jsonl", `{"instruction": "a", "text": ""}`+"\n"+strings.Repeat(letterChat(1, 1), 5000)+marked, 64, "")
	if got, _ := NeededByChats(t.Context(), d.spec, d.root, 7, 64); got != 7 {
		t.Errorf("the rules are %d", got)
	}
}
