package language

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
		{"<|channel>thought\nhm\n<channel|>yes", "<|channel>thought\nwell\n<channel|>yes", "exact_match no_needless_call"},
		{"<think>" + call("f", "{}") + "</think>no", "no", "exact_match no_needless_call"},
		{`<tool_call>{"name": "f", "argu`, "no", ""},
		{"<|tool_call>call:f{", "no", ""},
		{`{"name": "f", "parameters": {"x`, "no", ""},
		{call("f", "{}") + `<tool_call>{"na`, call("f", "{}"), ""},
	} {
		var passed []string
		for _, check := range checks(replyOf(written{text: c.got}), replyOf(written{text: c.want})) {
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
		return replyOf(written{text: "<tool_call><function=f><parameter=" + key + ">" + value + "</parameter></function></tool_call>", tools: tools})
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

func TestSample(t *testing.T) {
	if got := sample(1, 5, 3); !slices.Equal(got, []int64{0, 1, 2}) {
		t.Errorf("5 of 3: %v", got)
	}
	if got := sample(1, 3, 1<<40); len(got) != 3 || got[0] < 1<<32 || !slices.Equal(got, sample(1, 3, 1<<40)) {
		t.Errorf("3 of many: %v", got)
	}
	var counts [10]int
	for seed := range uint64(3000) {
		for _, record := range sample(seed, 3, 10) {
			counts[record]++
		}
	}
	if slices.Min(counts[:]) < 800 || slices.Max(counts[:]) > 1000 {
		t.Errorf("each record should be drawn about 900 times: %v", counts)
	}
}

func TestLastTurn(t *testing.T) {
	for _, c := range [][2][]int32{{{5, 6}, {5, 6}}, {{5, 0, 6}, {5, 0, 6}}, {{3, 0, 4, 1, 5, 0, 6}, {5, 0, 6}}} {
		if got := lastTurn(c[0], []int32{0, 1}); !slices.Equal(got, c[1]) {
			t.Errorf("%v: got %v, want %v", c[0], got, c[1])
		}
	}
}
