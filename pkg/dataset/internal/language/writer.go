package language

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/offload"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/corpus"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/text"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/pkg/shard"
	"github.com/lockstep-ml/lockstep/pkg/tokenizer"
)

// sequenceWriter stores the records of format language, and counts what it cuts and skips.
type sequenceWriter struct {
	ctx       context.Context // gets the progress
	split     core.Split
	doing     string
	encoder   corpus.Encoder
	queue     *offload.Queue
	put       func(planes ...[]byte) error
	size      int // bytes per token
	ids, mask []byte

	counts              []int64 // per token
	text                core.PartText
	cut, tooLong, empty core.Skipped
	unread              core.Skipped // lines with keys that are not read
	unreadKeys          []string
}

func newSequenceWriter(ctx context.Context, c corpus.Encoder, s core.Split, m *shard.Manifest) *sequenceWriter {
	return &sequenceWriter{ctx: ctx, split: s, doing: "tokenizing " + s.Files.Path, encoder: c,
		size: m.Planes[0].Type.Size(), counts: make([]int64, c.Tokenizer.VocabSize()),
		tooLong: core.Skipped{Reason: "with an answer that does not fit data.length"}, empty: core.Skipped{Reason: "with an empty text"}}
}

func addSkippedLine(s *core.Skipped, line int) {
	if s.Count++; s.Line == 0 {
		s.Line = line
	}
}

// example queues the records of a line.
func (w *sequenceWriter) example(x corpus.Example, line int) error {
	w.noteUnread(x.Unread, line)
	switch {
	case x.Messages != nil:
	case strings.TrimSpace(x.Text) == "":
		addSkippedLine(&w.empty, line)
		return nil
	default:
		return w.encoder.NewDocument(w.queue, w.sequence).End(x.Text)
	}
	return w.conversation(x.Messages, line)
}

// conversation queues a conversation. Its template is the user's program, so no other machine runs it.
func (w *sequenceWriter) conversation(messages []tokenizer.Message, line int) error {
	var records []tokenizer.Conversation
	var cut bool
	var err error
	work := &offload.Local{Run: func() { records, cut, err = w.encoder.Records(messages) }}
	for _, m := range messages {
		work.TextBytes += len(m.Content)
	}
	return w.queue.Add(func([]offload.Result) error {
		switch {
		case errors.Is(err, corpus.ErrTooLong):
			addSkippedLine(&w.tooLong, line)
			return nil
		case err != nil:
			return &core.Error{Path: w.split.Path, File: w.split.Files.Path, Line: line, Msg: err.Error()}
		case cut:
			addSkippedLine(&w.cut, line)
		}
		for _, c := range records {
			if err := w.sequence(c); err != nil {
				return err
			}
		}
		return nil
	}, offload.Item{Local: work})
}

// maxUnreadKeys bounds the keys that a warning names.
const maxUnreadKeys = 20

func (w *sequenceWriter) noteUnread(keys []string, line int) {
	if len(keys) > 0 {
		addSkippedLine(&w.unread, line)
	}
	for _, key := range keys {
		if key = strconv.Quote(wording.Clip(key)); len(w.unreadKeys) < maxUnreadKeys && !slices.Contains(w.unreadKeys, key) {
			w.unreadKeys = append(w.unreadKeys, key)
		}
	}
}

// sequence stores a record: all tokens but the last, and as their targets all but the first.
func (w *sequenceWriter) sequence(c tokenizer.Conversation) error {
	w.ids, w.mask = w.ids[:0], w.mask[:0]
	for i, id := range c.IDs {
		if w.ids, w.mask = text.AppendToken(w.ids, w.size, id), append(w.mask, 0); c.Answer[i] && i > 0 {
			w.mask[i] = 1
			w.text.Targets++
			w.counts[id]++
		}
	}
	n := len(c.IDs) - 1
	w.text.Texts, w.text.Tokens, w.text.Longest = w.text.Texts+1, w.text.Tokens+int64(n), max(w.text.Longest, n)
	progress.Report(w.ctx, w.doing, w.text.Texts, 0)
	return w.put(w.ids[:n*w.size], w.ids[w.size:], w.mask[1:])
}

// report describes what was stored, and warns of what was cut, did not fit or was not read.
func (w *sequenceWriter) report(t *core.Table) error {
	s := w.split
	warn := func(what core.Skipped, text string) {
		if what.Count > 0 {
			t.Warnings = append(t.Warnings, core.Warning{Field: "data.length", File: s.Files.Path, Line: what.Line,
				Message: fmt.Sprintf("%s %s %d tokens (this is the first); raise length", wording.Plural(int(what.Count), "conversation"), text, w.encoder.Length)})
		}
	}
	warn(w.tooLong, "skipped: the answer does not fit")
	warn(w.cut, "lost later turns or the middle of the prompt, to fit")
	if w.unread.Count > 0 {
		t.Warnings = append(t.Warnings, core.Warning{Field: s.Path, File: s.Files.Path, Line: w.unread.Line, Message: fmt.Sprintf(
			"keys that are not read, in %s (this is the first): %s; if they matter, move them into the text or the messages",
			wording.Plural(int(w.unread.Count), "line"), strings.Join(w.unreadKeys, ", "))})
	}
	if t.Records == 0 && w.tooLong.Count > 0 {
		return &core.Error{Path: "data.length", File: s.Files.Path, Msg: fmt.Sprintf("no answer fits %d tokens together with its prompt; raise length", w.encoder.Length)}
	}
	if s.Seen == nil {
		return nil
	}
	names := make([]string, len(w.counts))
	for id, n := range w.counts {
		if n > 0 {
			names[id] = w.encoder.Tokenizer.Decode([]int32{int32(id)}, false)
		}
	}
	w.text.Cut, w.text.Words = w.cut.Count, core.MostFrequent(names, w.counts)
	s.Seen.Text, core.NotesOf(s.Seen).Warnings = &w.text, t.Warnings
	s.Seen.Skipped = slices.DeleteFunc([]core.Skipped{w.tooLong, w.empty}, func(s core.Skipped) bool { return s.Count == 0 })
	return nil
}
