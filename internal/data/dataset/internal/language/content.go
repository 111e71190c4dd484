package language

import (
	"context"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/partition"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/stats"
)

// answersColumn is the entry of shard.Unseen.Columns which records that the hashes cover the answers too.
const answersColumn = "answers"

// addExamples adds every example of the training file to the plan that assigns them to splits.
func (o *Language) addExamples(ctx context.Context, e *core.Env, plan *partition.Plan, h *core.Holdout, all core.Split) error {
	var prompts, wholes []uint64
	n := all.Part.Skip
	err := o.examples(ctx, e, all, chatMarkup{}, func(x *parsedRecord) error {
		plan.Add(n, "")
		n++
		if plan.Content != nil {
			prompt, whole := x.hashes()
			prompts, wholes = append(prompts, prompt), append(wholes, whole)
		}
		return nil
	})

	if err != nil || plan.Content == nil {
		return err
	}

	// If a few prompts have many answers each, such as "Write a poem", only the answers tell the examples apart. A start
	// model's bound holds only for the hashes that it was computed from, so its choice overrides what these data suggest.
	distinct := slices.Compact(slices.Sorted(slices.Values(prompts)))
	withAnswers := !partition.MostlyDistinct(len(prompts), len(distinct))
	if h.IsRestricted() {
		withAnswers = slices.Contains(h.Unseen.Columns, answersColumn)
	}

	hashes := prompts
	if withAnswers {
		hashes, h.Hashed = wholes, []string{answersColumn}
	} else {
		plan.Content.Together = func(int, int) bool { return true }
	}
	for i, hash := range hashes {
		plan.Content.SetHash(all.Part.Skip+int64(i), hash)
	}
	return nil
}

// hashes returns a hash of a document's text or of a conversation's user messages, and a hash that covers the answers
// too. Both leave out the system prompt, which users often edit in all conversations at once.
func (x *example) hashes() (prompt, whole uint64) {
	prompt = stats.Fingerprint(x.Text)
	whole = prompt
	for _, m := range x.Messages {
		content := stats.Fingerprint(m.Content)
		if m.Role == "user" {
			prompt = stats.FingerprintWord(prompt + content)
		}
		if m.Role != "system" {
			whole = stats.FingerprintWord(whole + content)
		}
	}
	return prompt, whole
}
