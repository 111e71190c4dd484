package answers

import (
	"encoding/json"
	"math"
	"os"
	"slices"
	"strings"
	"testing"
)

func TestChrFIsThatOfSacrebleu(t *testing.T) {
	var golden struct {
		Cases []struct {
			Pairs [][2]string
			ChrF  float64
		}
	}
	text, err := os.ReadFile("testdata/chrf.json")
	if err != nil || json.Unmarshal(text, &golden) != nil || len(golden.Cases) == 0 {
		t.Fatalf("no cases: %v", err)
	}
	for _, c := range golden.Cases {
		counts := make([]int32, chrfCounts)
		for _, pair := range c.Pairs {
			addChrF(counts, pair[0], pair[1])
		}
		if got := chrF(counts); !(math.Abs(got-c.ChrF) < 1e-9) {
			t.Errorf("%q: %v, want %v", c.Pairs, got, c.ChrF)
		}
	}
}

func TestChecks(t *testing.T) {
	call := func(name, arguments string) string {
		return `<tool_call>{"name": "` + name + `", "arguments": ` + arguments + "}</tool_call>"
	}
	for _, c := range []struct{ got, want, passed string }{
		{"<think>hm</think>\nyes ", "yes", "exact_match no_needless_call"},
		{`{"b":1.0,"a":[]}`, `{"a": [], "b": 1}`, "valid_json equal_json no_needless_call"},
		{`[9007199254740993]`, `[9007199254740992]`, "valid_json no_needless_call"},
		{`{"a": 1} Done.`, `{"a": 1}`, "no_needless_call"},
		{call("g", "{}") + call("f", `{"x":1}`), call("f", `{"x": 1}`) + call("g", "{}"), "right_tool right_arguments"},
		{call("f", `{"x": 2}`), call("f", `{"x": 1}`), "right_tool"},
		{`{"name": "f", "parameters": {"x": 1}}`, call("f", `{"x": 1}`), "right_tool right_arguments"},
		{call("f", "{}") + call("f", "{}"), call("f", "{}"), ""},
		{"no", call("f", "{}"), ""},
		{call("f", "{}"), "no", ""},
	} {
		var passed []string
		for _, check := range checks(replyOf(Written{Text: c.got}), replyOf(Written{Text: c.want})) {
			if check.applies && check.passed {
				passed = append(passed, check.name)
			}
		}
		if got := strings.Join(passed, " "); got != c.passed {
			t.Errorf("%s for %s passes %q, want %q", c.got, c.want, got, c.passed)
		}
	}
}

// Qwen3.5 writes strings without quotes.
func TestTheToolsOfAPromptTellStringsFromNumbers(t *testing.T) {
	tools := listedTools("Use <tools></tools>:\n<tools>\n{\"function\": {\"name\": \"g\"}}\n" +
		`{"function": {"name": "f", "parameters": {"properties": {"id": {"type": "string"}, "n": {"type": "number"}}}}}` + "\n</tools>")
	call := func(key, value string) reply {
		return replyOf(Written{Text: "<tool_call><function=f><parameter=" + key + ">" + value + "</parameter></function></tool_call>", Tools: tools})
	}
	for key, want := range map[string]bool{"id": false, "n": true} {
		if got := sameCalls(call(key, "1.10").calls, call(key, "1.1").calls, true); got != want {
			t.Errorf("1.10 equals 1.1 as %s: %v", key, got)
		}
	}
}

func FuzzListedTools(f *testing.F) {
	f.Add("<tools></tools> <tools>\n{\"name\": \"f\"}\n{\"name\": \"<tools>\"} 1 [</tools>")
	f.Fuzz(func(t *testing.T, prompt string) {
		if tools := listedTools(prompt); !json.Valid([]byte(tools)) {
			t.Errorf("%q lists %s", prompt, tools)
		}
	})
}

func TestLastTurn(t *testing.T) {
	for _, c := range [][2][]int32{{{5, 6}, {5, 6}}, {{5, 0, 6}, {5, 0, 6}}, {{3, 0, 4, 1, 5, 0, 6}, {5, 0, 6}}} {
		if got := lastTurn(c[0], []int32{0, 1}); !slices.Equal(got, c[1]) {
			t.Errorf("%v: got %v, want %v", c[0], got, c[1])
		}
	}
}
