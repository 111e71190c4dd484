package tokenizer

import (
	"compress/gzip"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// locateByDefinition renders the conversation up to each answer.
func locateByDefinition(c *Chat, text string, messages []Message, learn bool) (answers []answerSpan, _ error) {
	for i, m := range messages {
		if i == 0 || m.Role != "assistant" {
			continue
		}
		a, err := c.lastAnswer(messages[:i+1])
		if err == nil && (!strings.HasPrefix(text, a.prompt+a.turn[:a.end]) || len(answers) > 0 && len(a.prompt) < answers[len(answers)-1].End) {
			err = errPromptDiffers
		}
		if loss := learn && !m.NoLoss; err == nil {
			answers = append(answers, a.span(loss))
		} else if loss {
			return nil, fmt.Errorf("message %d: %w", i+1, err)
		}
	}
	return answers, nil
}

// encodeByDefinition tokenizes the text up to each start and end of an answer.
func encodeByDefinition(c *Chat, text string, answers []answerSpan) (out Conversation) {
	ids := func(s string) []int32 { return c.tokenizer.Encode(s, Options{NoSpecialTokens: true}).IDs }
	var done int
	var before []int32
	extend := func(end int, answer bool) {
		all := ids(text[:end])
		part := all[min(len(before), len(all)):]
		if !slices.Equal(all[:len(all)-len(part)], before) {
			part = ids(text[done:end])
		}
		out.IDs = append(out.IDs, part...)
		out.Answer = append(out.Answer, slices.Repeat([]bool{answer}, len(part))...)
		done, before = end, all
	}
	for _, a := range answers {
		extend(a.Start, false)
		extend(a.End, a.loss)
	}
	extend(len(text), false)
	return out
}

// turnTokens lists the turn markers of the published templates.
var turnTokens = []string{"<|im_start|>", "<|im_end|>", "<|eot_id|>", "<end_of_turn>", "<|end|>", "<turn|>", "<|tool_response>", "</s>"}

// withTurnTokens returns a tiny tokenizer that has turnTokens, with some of their flags set.
func withTurnTokens(t *testing.T, name string, flags ...string) *Tokenizer {
	var file map[string]any
	check(t, json.Unmarshal(gunzip(t, "tiny/"+name), &file))
	added, _ := file["added_tokens"].([]any)
	plain := tiny(t, name, nil)

	var ends []int32
	for i, content := range append(slices.Clone(turnTokens), "<|im_end|>\n\n", "x</s>yy") { // these contain others
		id, ok := plain.ID(content)
		if !ok {
			id = int32(plain.VocabSize() + i)
		}
		token := map[string]any{"id": id, "content": content, "special": true}
		for _, flag := range flags {
			token[flag] = true
		}
		added, ends = append(added, token), append(ends, id)
	}
	file["added_tokens"] = added

	text, err := json.Marshal(file)
	check(t, err)
	generation, err := json.Marshal(map[string]any{"eos_token_id": ends[1:]})
	check(t, err)
	tok, err := Load(fstest.MapFS{File: {Data: text}, generationFile: {Data: generation}, configFile: {Data: []byte(`{"eos_token": "</s>"}`)}})
	check(t, err)
	return tok
}

func publishedTemplates(t *testing.T) (templates map[string]string) {
	f, err := os.Open("../testing/randommodel/testdata/templates.json.gz")
	check(t, err)
	defer f.Close()
	z, err := gzip.NewReader(f)
	check(t, err)
	check(t, json.NewDecoder(z).Decode(&templates))
	return templates
}

// randomChat returns at least n messages, which end with an answer.
func randomChat(r *rand.Rand, n int, calls bool) (messages []Message) {
	words := []string{"the", " cat", " ", "\n", "\n\n", "é", "<", "<|im_end|>", "<|im_", "12", "</think>"}
	text := func() (s string) {
		for range r.IntN(5) {
			s += words[r.IntN(len(words))]
		}
		return s
	}
	thinks, masks := r.IntN(3), r.IntN(3) // in halves of the answers
	answer := func(calls JSON) Message {
		m := Message{Role: "assistant", Content: text(), ToolCalls: calls, NoLoss: r.IntN(2) < masks}
		if r.IntN(2) < thinks {
			m.Reasoning = "so" + text()
		}
		return m
	}

	if r.IntN(2) == 0 {
		messages = append(messages, Message{Role: "system", Content: text()})
	}
	for len(messages) < n {
		question := Message{Role: "user", Content: text()}
		if len(messages) > 1 && r.IntN(12) == 0 { // Qwen3 takes it for the result of a tool
			question.Content = "<tool_response>1</tool_response>"
		}
		messages = append(messages, question)
		for calls && r.IntN(3) > 0 && len(messages) < n {
			messages = append(messages, answer(`[{"name": "f", "arguments": {"x": 1}}]`), Message{Role: "tool", Content: text()})
		}
		messages = append(messages, answer(""))
	}
	return messages
}

func TestLongChatsAreEncodedAsByDefinition(t *testing.T) {
	tier.Compute(t)
	const loop, prompt = "{% for m in messages %}", "<|im_end|>{% endfor %}{{ 'assistant:' if add_generation_prompt }}"
	templates := publishedTemplates(t)
	maps.Copy(templates, map[string]string{
		"channel":        channelTemplate,
		"numbered":       loop + "{{ m.role }}:{{ loop.index }}{{ m.content }}" + prompt,
		"counted":        "{{ messages|length }}" + loop + "{{ m.role }}:{{ m.content }}" + prompt,
		"forgetful":      loop + "{{ m.role }}:{{ m.content if loop.revindex < 15 }}" + prompt,
		"late header":    "{{ 'long' if messages|length > 20 }}" + loop + "{{ m.role }}:{{ m.content }}" + prompt,
		"system at last": loop + "{{ m.role }}:{{ messages[0].content if loop.last and m.role == 'user' }}{{ m.content }}" + prompt,
	})
	tokenizers := []*Tokenizer{withTurnTokens(t, "qwen2"), withTurnTokens(t, "llama2", "rstrip"), withTurnTokens(t, "llama3", "lstrip"),
		withTurnTokens(t, "xlmr"), withTurnTokens(t, "gpt2", "single_word"), withTurnTokens(t, "tekken", "normalized")}

	r := rand.New(rand.NewPCG(5, 6))
	located := 0
	for _, name := range slices.Sorted(maps.Keys(templates)) {
		for round := range tier.Below(tier.CI, 4, tier.Pick(10, 30)) {
			chat, err := tokenizers[r.IntN(len(tokenizers))].NewChat(templates[name])
			check(t, err)
			chat, err = chat.With("", []JSON{"", `{"enable_thinking": true}`, `{"enable_thinking": false}`}[r.IntN(3)])
			check(t, err)
			messages := randomChat(r, shortChat+r.IntN(24), round%2 == 1 && strings.Contains(templates[name], "tool_calls"))

			for _, learn := range []bool{true, false} {
				if !learn { // as for the prompt of the last answer
					messages = messages[:len(messages)-1]
				}
				text, err := chat.Render(messages, !learn)
				check(t, err)

				want, wantErr := locateByDefinition(chat, text, messages, learn)
				got, err := chat.locateAnswers(text, messages, learn)
				if fmt.Sprint(err) != fmt.Sprint(wantErr) || err == nil && !slices.Equal(got, want) {
					t.Fatalf("%s, %+v:\n got %v, %v\nwant %v, %v", name, messages, got, err, want, wantErr)
				}
				if got, want := chat.encode(text, want), encodeByDefinition(chat, text, want); !slices.Equal(got.IDs, want.IDs) || !slices.Equal(got.Answer, want.Answer) {
					t.Fatalf("%s, %q:\n got %v\nwant %v", name, text, got, want)
				}
				located += len(want)
			}
		}
	}
	if located < 20*len(templates) {
		t.Errorf("only %d answers were located", located)
	}
}

func TestTextAfterASettledTokenStandsAlone(t *testing.T) {
	ids := func(tokens []token, before int) (ids []int32) {
		for _, t := range tokens {
			if t.span.Start < before {
				ids = append(ids, t.id)
			}
		}
		return ids
	}

	r := rand.New(rand.NewPCG(7, 8))
	for _, flags := range [][]string{nil, {"lstrip", "rstrip"}, {"single_word"}} {
		tok := withTurnTokens(t, "llama2", flags...)
		for range 300 {
			var text string
			for range 24 {
				text += []string{"x</s>yy", "x", "y", "</s>", " ", "\n", "<|im_end|>"}[r.IntN(7)]
			}
			start := text[:r.IntN(len(text))]
			at := tok.restartOffset(start)
			got := slices.Concat(ids(tok.tokenize(start), at), ids(tok.tokenize(text[at:]), len(text)))
			if want := ids(tok.tokenize(text), len(text)); !slices.Equal(got, want) {
				t.Fatalf("%v: %q is not settled at %d after %d bytes", flags, text, at, len(start))
			}
		}
	}
}

// Allocations stand for the time, which depends on the machine.
func TestEncodingIsLinearInTheTurns(t *testing.T) {
	tier.Compute(t)
	tok := withTurnTokens(t, "qwen2")
	for name, source := range tier.SampleKeys(t, tier.CI, 4, publishedTemplates(t)) {
		chat, err := tok.NewChat(source)
		check(t, err)
		cost := func(turns int) float64 {
			var messages []Message
			for i := range turns {
				messages = append(messages, Message{Role: "user", Content: fmt.Sprint("question ", i)}, Message{Role: "assistant", Content: "answer", Reasoning: "so"})
			}
			return testing.AllocsPerRun(1, func() {
				_, _ = chat.EncodeConversation(messages) // some templates need a record for each answer
				_, err := chat.EncodeLastAnswer(messages)
				check(t, err)
			})
		}
		if short, long := cost(20), cost(80); long > 6*short {
			t.Errorf("%s: 20 turns take %.0f allocations, and 80 take %.0f", name, short, long)
		}
	}
}
