package model

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

const lampCall = "<tool_call>\n{\"name\": \"lamp\", \"arguments\": {\"on\": true}}\n</tool_call>"

const (
	gemmaCall = "<|tool_call>call:a{b:[1.5,{c d:<|\"|>x:{\"<\n<|\"|>}],e:None,f:true}<tool_call|>"
	xmlCall   = "<tool_call>\n<function=a>\n<parameter=b>\n12\n</parameter>\n<parameter=c>\nx\ny\n</parameter>\n" +
		"<parameter=d>\nTrue\n</parameter>\n<parameter=e>\n[1]\n</parameter>\n</function>\n</tool_call>"
)

func TestToolsTellStringsFromNumbers(t *testing.T) {
	_, calls := ParseToolCallsOf(xmlCall, `[{"function": {"name": "a", "parameters": {"properties": {"b": {"type": "string"}, "d": {"type": "boolean"}}}}}]`)
	if want := `[{a {"b": "12", "c": "x\ny", "d": true, "e": [1]}}]`; fmt.Sprint(calls) != want {
		t.Errorf("%v, want %s", calls, want)
	}
}

func TestParseToolCalls(t *testing.T) {
	for answer, want := range map[string]string{
		"Hello \n":                             `"Hello \n" []`,
		"Sure.\n" + lampCall + "\n" + lampCall: `"Sure." [{lamp {"on": true}} {lamp {"on": true}}]`,
		lampCall + "<tool_call>{\"name\":":     `"<tool_call>{\"name\":" [{lamp {"on": true}}]`,
		`<tool_call>{"name": "a"}</tool_call>`: `"" [{a {}}]`,
		`<tool_call>{"name": "a", "arguments": {"b": "</tool_call>"}}</tool_call>`: `"" [{a {"b": "</tool_call>"}}]`,
		gemmaCall: `"" [{a {"b":[1.5,{"c d":"x:{\"<\n"}],"e":null,"f":true}}]`,
		xmlCall:   `"" [{a {"b": 12, "c": "x\ny", "d": true, "e": [1]}}]`,
		`Ok<|tool_call|>[{"name": "a"}, {"name": "b", "arguments": {"c": 1}}]<|/tool_call|>`: `"Ok" [{a {}} {b {"c": 1}}]`,
		"<|tool_call>call:a{b:c}<tool_call|>":                                                `"<|tool_call>call:a{b:c}<tool_call|>" []`,
	} {
		if text, calls := ParseToolCalls(answer); fmt.Sprintf("%q %v", text, calls) != want {
			t.Errorf("%q: %q %v, want %s", answer, text, calls, want)
		}
	}
	for _, call := range []string{`{"name": "a", "arguments": 1}`, `{"arguments": {}}`, `{"name": "a", "parameters": {"b": 1}}`, `{"name": "a"} b`, `a`} {
		answer := ToolCallStart + call + "</tool_call>"
		if text, calls := ParseToolCalls(answer); text != answer || calls != nil {
			t.Errorf("%q: %q %v", answer, text, calls)
		}
	}
}

func FuzzParseToolCalls(f *testing.F) {
	f.Add("a " + lampCall + " b <tool_call>{")
	f.Add(gemmaCall + xmlCall + `<|tool_call|>[{"name": "a"}]<|/tool_call|>`)
	f.Fuzz(func(t *testing.T, answer string) {
		text, calls := ParseToolCalls(answer)
		if before := answer[:BeforeToolCall(answer)]; len(calls) == 0 && text != answer || !strings.HasPrefix(strings.TrimSpace(text), strings.TrimSpace(before)) {
			t.Errorf("%q lost text: %q", answer, text)
		}
		for _, call := range calls {
			if call.Name == "" || json.Unmarshal([]byte(call.Arguments), new(map[string]json.RawMessage)) != nil {
				t.Errorf("%q has the call %v", answer, call)
			}
		}
	})
}

// However a text is cut into tokens, it ends before its stop string.
func FuzzStopStrings(f *testing.F) {
	f.Add("many hands make light work", "ds m", 3)
	f.Add("aaab", "aab", 1)
	f.Add("abc", "cd", 2)
	f.Fuzz(func(t *testing.T, text, stop string, size int) {
		if size < 1 || stop == "" {
			return
		}
		want, _, found := strings.Cut(text, stop)
		s, got, stopped := stopper{stops: []string{stop}}, "", false
		for text != "" && !stopped {
			n, next := min(size, len(text)), ""
			next, stopped = s.add(text[:n], n == len(text))
			got, text = got+next, text[n:]
		}
		if got != want || stopped != found {
			t.Errorf("%q, stopped %v; want %q, %v", got, stopped, want, found)
		}
	})
}
