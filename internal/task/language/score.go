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
	"github.com/lockstep-ml/lockstep/pkg/tokenizer"
)

// reply is an answer without its reasoning and the white space around it.
type reply struct {
	text    string
	stopped bool
	json    any // nil unless the text is a JSON object or array
	calls   []toolCall
	// broken means that it has begun another call, which is cut off or malformed.
	broken bool
}

// bareCall matches the beginning of a call in the form of Llama 3.
var bareCall = regexp.MustCompile(`^\{\s*"name"\s*:\s*"[^"]+"\s*,\s*"parameters"`)

// replyOf reads an answer, whether a model has written it or a record has it.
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
	_ = d.Decode(&value) // it is valid
	return withEqualNumbers(value)
}

// withEqualNumbers gives equal numbers one spelling, such as 1 and 1.0. float64 would confuse long ids.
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

// sameCalls reports whether two answers make the same calls, in any order.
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

// check is the verdict on an answer, if it applies to the expected one.
type check struct {
	name            string
	applies, passed bool
}

const (
	checkCount = 7
	// scoreWords is the number of counts of one model: for each check, the answers that it applies to and
	// those that passed; then those of chrF.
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

// addScores adds an answer to the counts of a model.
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

// scoresOf returns the scores of a model, and of the start model if that has answered.
func scoresOf(model, start []int32) (scores []heldout.Score) {
	add := func(name string, of int32, value func([]int32) float64) {
		s := heldout.Score{Name: name, Of: int(of), Model: value(model)}
		if start[0] > 0 {
			s.Start = new(value(start))
		}
		scores = append(scores, s)
	}
	for i, c := range checks(reply{}, reply{}) {
		if of := model[2*i]; of > 0 && (c.name != noCall || of < model[0]) { // which needs data with calls
			add(c.name, of, func(counts []int32) float64 { return float64(counts[2*i+1]) })
		}
	}
	add("chrf", 0, func(counts []int32) float64 { return chrF(counts[2*checkCount:]) })
	return scores
}
