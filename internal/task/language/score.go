package language

import (
	"encoding/json"
	"math/big"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/domain/reasoning"
	"github.com/lockstep-ml/lockstep/internal/task/heldout"
	"github.com/lockstep-ml/lockstep/internal/tokenizer"
)

// reply is a parsed answer. Its text excludes the model's reasoning and any surrounding white space.
type reply struct {
	text    string
	stopped bool
	json    any // json is the parsed value of the answer's text. It is nil unless the text is a JSON object or array.
	calls   []toolCall
	// broken is true if the answer contains the start of a tool call that is cut off or malformed.
	broken bool
}

// bareCall matches the beginning of a tool call in Llama 3's format, which is a JSON object without tags around it.
var bareCall = regexp.MustCompile(`^\{\s*"name"\s*:\s*"[^"]+"\s*,\s*"parameters"`)

// replyOf parses a generated or an expected answer.
func replyOf(w written) reply {
	r := reply{text: strings.TrimSpace(reasoning.Strip(w.before, w.text)), stopped: w.stopped}
	r.json = structured(r.text)
	rest, calls := ParseToolCallsOf(r.text, w.tools)
	var bare struct {
		Name       string
		Parameters tokenizer.JSON
	}
	if calls == nil && json.Unmarshal([]byte(r.text), &bare) == nil && bare.Name != "" && bare.Parameters != "" {
		rest, calls = "", []toolCall{{Name: bare.Name, Arguments: bare.Parameters}}
	}
	r.calls, r.broken = calls, beginsCall(rest) || bareCall.MatchString(rest)
	return r
}

func (r reply) hasCalled() bool { return r.calls != nil || r.broken }

// structured returns the value of a JSON object or array, and nil for any other text.
func structured(text string) (value any) {
	if strings.IndexAny(text, "{[") != 0 || !json.Valid([]byte(text)) {
		return nil
	}
	d := json.NewDecoder(strings.NewReader(text))
	d.UseNumber()
	_ = d.Decode(&value) // This cannot fail, because the text was validated above.
	return withEqualNumbers(value)
}

// withEqualNumbers rewrites the numbers in a JSON value so that equal numbers, such as 1 and 1.0, compare as equal. It
// does not use float64, which cannot distinguish long numeric ids.
func withEqualNumbers(value any) any {
	switch v := value.(type) {
	case json.Number:
		if x, _, err := big.ParseFloat(string(v), 10, 256, big.ToNearestEven); err == nil {
			return json.Number(x.Text('p', 0))
		}
	case []any:
		for i := range v {
			v[i] = withEqualNumbers(v[i])
		}
	case map[string]any:
		for key := range v {
			v[key] = withEqualNumbers(v[key])
		}
	}
	return value
}

// sameCalls reports whether two answers make the same tool calls, in any order. The last parameter selects whether the
// calls' arguments are compared too, or only the function names.
func sameCalls(got, want []toolCall, arguments bool) bool {
	left := slices.Clone(want)
	for _, call := range got {
		i := slices.IndexFunc(left, func(c toolCall) bool {
			return c.Name == call.Name && (!arguments || reflect.DeepEqual(structured(string(c.Arguments)), structured(string(call.Arguments))))
		})
		if i < 0 {
			return false
		}
		left = slices.Delete(left, i, i+1)
	}
	return len(left) == 0
}

// check is the result of one test of a generated answer. applies is false if the test is not relevant to the expected
// answer.
type check struct {
	name            string
	applies, passed bool
}

const (
	checkCount = 7
	// scoreWords is the number of counters for scoring one model's generated answers. Each pass/fail check has two
	// counters: how many answers it applies to, and how many pass it. The counters for the chrF metric follow.
	scoreWords = 2*checkCount + chrfCounts

	noCall = "no_needless_call"
)

func checks(got, want reply) [checkCount]check {
	return [...]check{
		{"exact_match", true, got.text == want.text},
		{"valid_json", want.json != nil, got.json != nil},
		{"equal_json", want.json != nil, reflect.DeepEqual(got.json, want.json)},
		{"right_tool", want.calls != nil, got.broken == want.broken && sameCalls(got.calls, want.calls, false)},
		{"right_arguments", want.calls != nil, got.broken == want.broken && sameCalls(got.calls, want.calls, true)},
		{noCall, !want.hasCalled(), !got.hasCalled()},
		{"stopped", true, got.stopped},
	}
}

// addScores compares a generated answer with the expected one, and updates a model's counters.
func addScores(counts []int32, got, want reply) {
	for i, c := range checks(got, want) {
		if c.applies {
			if counts[2*i]++; c.passed {
				counts[2*i+1]++
			}
		}
	}
	addChrF(counts[2*checkCount:], got.text, want.text)
}

// scoresOf converts the counters of the trained model's answers to scores. It includes the scores of the model before
// training, if that model has generated answers too.
func scoresOf(model, start []int32) (scores []heldout.Score) {
	add := func(name string, of int32, value func([]int32) float64) {
		s := heldout.Score{Name: name, Of: int(of), Model: value(model)}
		if start[0] > 0 {
			s.Start = new(value(start))
		}
		scores = append(scores, s)
	}
	for i, c := range checks(reply{}, reply{}) {
		// Report needless tool calls only if some expected answers contain a call.
		if of := model[2*i]; of > 0 && (c.name != noCall || of < model[0]) {
			add(c.name, of, func(counts []int32) float64 { return float64(counts[2*i+1]) })
		}
	}
	add("chrf", 0, func(counts []int32) float64 { return chrF(counts[2*checkCount:]) })
	return scores
}
