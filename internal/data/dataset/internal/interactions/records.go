package interactions

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/text"
	"github.com/lockstep-ml/lockstep/internal/domain/ranking"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// maxTrainedOwned is the maximum number of items in a training record's input "owned", which lists the items that must
// not be recommended to the user. Without a limit, the total size of a user's records would be quadratic in the length
// of the history.
const maxTrainedOwned = 200

// cut is a user's history, split in two. The earlier part, past, is the input of a record. The later part, next, is its
// target.
type cut struct {
	user       string
	past, next history
}

// recordEncoder encodes a user's history, divided into an input and a target, as a record. A record's data are only
// valid until the next call of encode.
type recordEncoder struct {
	m       *shard.Manifest
	repeats bool
	planes  [OwnedInput + 2][]byte
	items   []int32
}

// likedItems appends to dst the items of the history h that do not have a low rating. It stops when dst has n entries.
func likedItems(dst []int32, h history, n int) []int32 {
	for _, e := range h {
		if e.liked() && len(dst) < n {
			dst = append(dst, e.item())
		} else if len(dst) == n {
			break
		}
	}
	return dst
}

// targetItems returns the distinct items among the first ranking.Cutoff liked items of h. It stores them in dst, which
// must be empty.
func targetItems(dst []int32, h history) []int32 {
	for _, item := range likedItems(dst, h, ranking.Cutoff) {
		if !slices.Contains(dst, item) {
			dst = append(dst, item)
		}
	}
	return dst
}

// excludes reports whether the event prevents its item from being recommended to the user. Every event does, unless
// repeats are allowed. In that case only a low rating does.
func (e event) excludes(repeats bool) bool { return !repeats || !e.liked() }

func (c *recordEncoder) encode(at cut) core.Record {
	set := func(plane int) {
		c.planes[plane] = c.planes[plane][:0]
		for _, item := range c.items {
			c.planes[plane] = text.AppendToken(c.planes[plane], c.m.Planes[plane].Type.Size(), item)
		}
	}
	for _, input := range []int{ItemsInput, RecentInput} {
		n := c.m.Planes[input].Count
		c.items = likedItems(c.items[:0], at.past[len(at.past.before(n)):], n)
		set(input)
	}
	owned := at.past
	if c.m.Split == shard.Train || c.m.Split == shard.All {
		owned = owned[max(len(owned)-maxTrainedOwned, 0):]
	}
	c.items = c.items[:0]
	for _, e := range owned {
		if e.excludes(c.repeats) {
			c.items = append(c.items, e.item())
		}
	}
	// Remove duplicates, which occur if repeats are allowed. Otherwise they occur only in a damaged history, which
	// could then exceed the size of the input.
	if c.repeats || len(c.items) > c.m.Planes[OwnedInput].Count {
		slices.Sort(c.items)
		c.items = slices.Compact(c.items)
	}
	set(OwnedInput)
	if len(at.next) > 0 {
		for c.items = targetItems(c.items[:0], at.next); len(c.items) < ranking.Cutoff; {
			c.items = append(c.items, c.items[0])
		}
		set(OwnedInput + 1)
	}
	r := core.NewRecord(c.planes[:len(c.m.Planes)]...)
	r.User = at.user
	return r
}

// holdOut returns the part of a user's history that remains when a fraction of its liked items is held out from the
// end. It holds out at most ranking.Cutoff items, and never the first liked item. The count is rounded up for some
// users and down for others, so that the fraction is right on average even for short histories.
func holdOut(h history, user int, fraction float64) history {
	n := h.liked()
	dither := (float64(user%10) + 0.5) / 10
	return h.before(min(int(float64(fraction*float64(n))+dither), ranking.Cutoff, n-1))
}

// source yields the records of a split, each as a history that is cut into input and target.
type source struct {
	cuts  func(yield func(cut) bool)
	likes []int64 // likes[item] counts the item's likes in the data that precede the split. It is nil for the training set.
}

// split returns the records of s, which is the training, validation or test part of the training file.
func (o *Interactions) split(l *log, s core.Split) source {
	which, _ := s.Tail()
	whole, past := make([]history, len(l.histories)), make([]history, len(l.histories))
	for user, h := range l.histories {
		whole[user], past[user] = h, holdOut(h, user, s.Tails[0].Fraction)
		if which != 0 {
			whole[user], past[user] = past[user], holdOut(past[user], user/10, s.Tails[1].Fraction)
		}
	}
	if which < 0 {
		return source{cuts: o.trainingCuts(l.users, past)}
	}
	return source{likes: countLikes(past, len(l.items)), cuts: func(yield func(cut) bool) {
		for user, h := range whole {
			if n := len(past[user]); n < len(h) && !yield(cut{l.users[user], h[:n], h[n:]}) {
				return
			}
		}
	}}
}

// trainingCuts yields the training records. It cuts each history at every o.Stride-th liked item, counting from the
// end. For a short history it reduces the stride, so that any history with two liked items gives a record.
func (o *Interactions) trainingCuts(users []string, histories []history) func(yield func(cut) bool) {
	return func(yield func(cut) bool) {
		for user, h := range histories {
			n := h.liked()
			step := max(min(o.Stride, n/2), 1)
			for past := h; n > step; n -= step {
				past = past.before(step)
				if !yield(cut{users[user], past, h[len(past):]}) {
					return
				}
			}
		}
	}
}

// source returns the records of the split s. l holds the histories in the split's file.
func (o *Interactions) source(ctx context.Context, e *core.Env, s core.Split, m *shard.Manifest, l *log) (source, error) {
	if s.Path != "data.train" {
		return o.later(ctx, e, s, m, l)
	}
	l.renumber(m.Fit.Classes)
	return o.split(l, s), nil
}

func (o *Interactions) load(ctx context.Context, e *core.Env, s core.Split, m *shard.Manifest) (*core.Table, error) {
	if s.Unlabelled {
		return core.TableOf(ctx, o, e, s, m, nil)
	}
	l, err := o.read(ctx, e, s, &m.Fit)
	if err != nil {
		return nil, err
	}
	return o.table(ctx, e, s, m, l)
}

// table encodes and stores the records of the split s. l holds the histories in the split's file.
func (o *Interactions) table(ctx context.Context, e *core.Env, s core.Split, m *shard.Manifest, l *log) (*core.Table, error) {
	from, err := o.source(ctx, e, s, m, l)
	if err != nil {
		return nil, err
	}
	c, none := &recordEncoder{m: m, repeats: o.Repeats}, true
	stored, err := e.Fill(s.Files.Path, m, func(put func(planes ...[]byte) error) error {
		for at := range from.cuts {
			progress.Advance(ctx)
			r := c.encode(at)
			if err := cmp.Or(ctx.Err(), put(core.DataOf(&r).Planes...)); err != nil {
				return err
			}
			none = false
		}
		if none && m.Split == shard.Train {
			return &core.Error{Path: "data.user", File: s.Files.Path, Msg: fmt.Sprintf(
				"no user in column %q has two liked items to train on, so there is nothing to learn; check that the column identifies users, not rows or orders", o.User)}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	notes := core.NotesOf(&l.seen)
	if p := s.Seen; p != nil && (s.Path != "data.train" || m.Split == shard.Train) {
		p.Encoding, p.Separator, p.Columns, p.Skipped, core.NotesOf(p).Warnings = l.seen.Encoding, l.seen.Separator, l.seen.Columns, l.seen.Skipped, notes.Warnings
		core.NotesOf(p).Topics = notes.Topics
	}
	t := &core.Table{Table: stored, Naive: from.popularMetrics(m.Fit.Classes, o.Repeats)}
	if s.Path != "data.train" {
		t.Warnings = notes.Warnings
	}
	return t, nil
}
