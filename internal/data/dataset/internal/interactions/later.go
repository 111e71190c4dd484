package interactions

import (
	"context"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/internal/domain/ranking"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// trainedHistories returns the users' histories in the training file.
func (o *Interactions) trainedHistories(ctx context.Context, e *core.Env, s core.Split, m *shard.Manifest) (index, error) {
	// Only the training set's manifest stores the histories. Otherwise, read them from the training file again.
	if x := m.Fit.Interactions; x.Histories != nil || len(s.Earlier) == 0 {
		return x.Histories, nil
	}
	training := s.Earlier[0]
	training.Fitted = true
	t, err := o.read(ctx, e, training, &m.Fit)
	if err != nil {
		return nil, err
	}
	t.renumber(m.Fit.Classes)
	return t.index(), nil
}

// later returns the records for a separate validation or test file, whose interactions happened after those in the
// training file. A record's input is a user's training history, and its target is the user's items in the separate
// file. Users and items that the model cannot predict are left out.
func (o *Interactions) later(ctx context.Context, e *core.Env, s core.Split, m *shard.Manifest, l *log) (source, error) {
	known, err := o.trainedHistories(ctx, e, s, m)
	if err != nil {
		return source{}, err
	}
	var cuts []cut
	var out omissions
	owner := make([]int, len(m.Fit.Classes))
	out.newItems = l.renumber(m.Fit.Classes)
	for user, h := range l.histories {
		past, err := known.find(l.users[user], len(owner))
		if err != nil {
			return source{}, err
		}
		for _, e := range past {
			if e.excludes(o.Repeats) {
				owner[e.item()] = user + 1
			}
		}
		liked := int64(h.liked())
		h = slices.DeleteFunc(h, func(e event) bool { return owner[e.item()] == user+1 })
		n := int64(h.liked())
		out.owned += liked - n
		if past.liked() == 0 {
			out.newUsers += n
		} else if n > 0 {
			cuts, out.beyond = append(cuts, cut{l.users[user], past, h}), out.beyond+max(n-ranking.Cutoff, 0)
		}
	}
	if len(cuts) == 0 {
		return source{}, &core.Error{Path: s.Path, File: s.Files.Path, Msg: "there is nothing to evaluate, because none of the rows is usable. " +
			"A row needs a user and an item that both occur in the training data, but not together. " +
			"Use interactions that happened after those in the training data"}
	}
	out.report(l, s, o.Repeats)
	return source{slices.Values(cuts), m.Fit.Interactions.Likes}, nil
}

// omissions counts the liked items in a validation or test file that are excluded from the metrics. The reasons are
// that the user already has the item, that the item or the user is not in the training data, or that the item lies
// beyond the ranking cutoff.
type omissions struct{ owned, newItems, newUsers, beyond int64 }

// report adds the omissions to the file's summary and warnings.
func (out omissions) report(l *log, s core.Split, repeats bool) {
	skip := func(count int64, reason string) {
		if count > 0 {
			l.seen.Skipped = append(l.seen.Skipped, core.Skipped{Count: count, Reason: reason})
		}
	}
	if repeats {
		skip(out.owned, "with an item that their user has rated low before")
	} else {
		l.repeated += out.owned
		l.reportRepeats(&l.seen)
	}
	skip(out.newItems, "with an item that the training data lack")
	skip(out.newUsers, "with a user that the training data lack")
	skip(out.beyond, fmt.Sprintf("after the first %d items of their user", ranking.Cutoff))
	if notes := core.NotesOf(&l.seen); out.newItems+out.newUsers > 0 {
		topic := core.Topic{Kind: "new items and users", Amount: wording.Plural(int(out.newItems+out.newUsers), "row")}
		notes.Warnings = append(notes.Warnings, core.About(&l.seen, topic, core.Warning{Field: s.Path, File: s.Files.Path, Message: fmt.Sprintf(
			"the metrics leave out %s whose item is not in the training data, and %d whose user is not", wording.Plural(int(out.newItems), "row"), out.newUsers)}))
	}
}
