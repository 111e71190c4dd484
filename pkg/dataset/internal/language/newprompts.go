package language

import (
	"context"
	"encoding/json"
	"errors"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/corpus"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/pkg/shard"
	"github.com/lockstep-ml/lockstep/pkg/tokenizer"
)

// eachPrompt calls f with the Prompt of each new record.
func (o *Language) eachPrompt(ctx context.Context, e *core.Env, s core.Split, m *shard.Manifest, f func(*core.Record) error) error {
	p, err := o.Prompter(m)
	if err != nil {
		return err
	}
	if e.Copied != "" { // standard input has no name that tells its format
		s.Files.Path += ".jsonl"
	} else if !o.HasExamples(s.Files.Path) && !isCSV(s.Files.Path) {
		return &core.Error{Path: s.Path, File: s.Files.Path, Msg: `is plain text; expected JSON Lines like {"prompt": "…"}, or a table, with the name of its format`}
	}
	n, keys := int64(-1), corpus.Keys{Prompt: o.Prompt, Answer: o.Answer, PromptsOnly: true}
	return o.splitRecords(ctx, e, s, func(src *datafile.File, record []byte, at place) error {
		n++
		r := core.Record{Number: n, Line: at.line, Kept: kept(record, s.Keep)}
		x, err := parse(src, keys, record, at)
		if err == nil {
			r.Prompt, err = p.example(x, &m.Fit)
		}
		if err != nil && !errors.As(err, &r.Err) {
			r.Err = at.errorf(s.Path, "%v", err)
		}
		return f(&r)
	})
}

// kept returns the values of some keys: a string as it is, any other as JSON, and "" for none.
func kept(record []byte, keys []string) (values []string) {
	var object map[string]json.RawMessage
	_ = json.Unmarshal(record, &object) // parse reports it
	for _, key := range keys {
		text := ""
		if json.Unmarshal(object[key], &text) != nil {
			text = string(object[key])
		}
		values = append(values, text)
	}
	return values
}

// example returns the tokens before the last answer of an example, which may lack it.
func (p *Prompter) example(x corpus.Example, fit *shard.Fit) ([]int32, error) {
	messages := x.Messages
	if messages == nil && x.Text != "" {
		if !fit.Chat {
			return p.Text(x.Text), nil
		}
		messages = []tokenizer.Message{{Role: "user", Content: x.Text}}
	}
	for len(messages) > 0 && messages[len(messages)-1].Role == "assistant" {
		messages = messages[:len(messages)-1]
	}
	if len(messages) == 0 {
		return nil, errors.New("has no prompt; add a message of the user")
	}
	if fit.System != "" && messages[0].Role != "system" {
		messages = slices.Concat([]tokenizer.Message{{Role: "system", Content: fit.System}}, messages)
	}
	p, err := p.With(x.Tools, x.Arguments)
	if err != nil {
		return nil, err
	}
	return p.Conversation(messages)
}
