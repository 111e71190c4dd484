package language

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tablefile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/text"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/internal/data/offload"
	"github.com/lockstep-ml/lockstep/internal/domain/finding"
	"github.com/lockstep-ml/lockstep/internal/tokenizer"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// sequenceWriter encodes examples and stores them as training records. It counts the examples that it truncates or
// skips, for warnings.
type sequenceWriter struct {
	ctx   context.Context // ctx receives progress reports.
	split core.Split
	doing string
	*Prompter
	markup    chatMarkup
	queue     *offload.Queue
	put       func(planes ...[]byte) error
	size      int // bytes per token
	ids, mask []byte

	counts            []int64 // counts[id] is how often token id occurs as a target that contributes to the loss.
	text              core.PartText
	sample            []core.Piece
	prompts           prompts
	found             *findings
	empty, unanswered occurrences
	unreasoned        occurrences // unreasoned counts the conversations whose reasoning is left out of training.
	// unmasked counts preformatted chats that are given as a single text, so that their prompts cannot be masked.
	unmasked occurrences
	// mismatched counts preformatted chats whose markup differs from the template's. closed counts preformatted chats
	// that contain reasoning, although the template's prompts close the thinking block.
	mismatched, closed occurrences
	unread             occurrences // unread counts the examples that have keys which are ignored.
	unreadKeys         []string
	table              *tablefile.Rows // table is the reader of the table that contains the examples, or nil.
}

// occurrences counts the examples that have some problem, and remembers the location of the first.
type occurrences struct {
	count int64
	first place
}

func (o *occurrences) add(at place) {
	o.count++
	if o.count == 1 {
		o.first = at
	}
}

func (o *occurrences) merge(other occurrences) {
	if o.count == 0 {
		o.first = other.first
	}
	o.count += other.count
}

func (o *occurrences) addIf(occurs bool, at place) {
	if occurs {
		o.add(at)
	}
}

// warn adds a warning about the counted problem to the table t, with the location of the first example that has it. It
// does nothing if no example has the problem.
func (o occurrences) warn(t *core.Table, field, message string) {
	if o.first.numbered {
		message = fmt.Sprintf("record %d: %s", o.first.record, message)
	}
	if o.count > 0 {
		t.Warnings = append(t.Warnings, core.Warning{Field: field, File: o.first.file, Line: o.first.line, Message: message})
	}
}

func (o occurrences) skipped(reason string) core.Skipped {
	return core.Skipped{Reason: reason, Count: o.count, Line: o.first.line}
}

func newSequenceWriter(ctx context.Context, p *Prompter, s core.Split, m *shard.Manifest) *sequenceWriter {
	found := &findings{field: s.Path, source: sourceOf(s), length: p.encoder.Length, fixed: s.Path == datafile.NewRecords}
	return &sequenceWriter{ctx: ctx, split: s, doing: "tokenizing " + s.Files.Path, Prompter: p,
		size: m.Planes[0].Type.Size(), counts: make([]int64, p.input.Size), found: found}
}

// example queues an example to be encoded and stored. It counts and skips empty documents and conversations without an
// answer.
func (w *sequenceWriter) example(parsed *parsedRecord) error {
	x, at := parsed.example, parsed.at
	w.table = at.table
	w.noteUnread(append(x.Unread, w.unusedKeys(x)...), at)
	w.found.examine(x, at)
	w.countMasks(x.Masks)
	switch {
	case x.Unanswered:
		w.unanswered.add(at)
	case x.Messages != nil, parsed.formatted:
		return w.conversation(x, at)
	case strings.TrimSpace(x.Text) == "":
		w.empty.add(at)
	default:
		return w.document(at).End(x.Text)
	}
	return nil
}

func (w *sequenceWriter) countMasks(keys []string) {
	for _, key := range keys {
		if at := slices.IndexFunc(w.text.Masked, func(c core.Count) bool { return c.Name == key }); at >= 0 {
			w.text.Masked[at].Count++
		} else {
			w.text.Masked = append(w.text.Masked, core.Count{Name: key, Count: 1})
		}
	}
}

func (w *sequenceWriter) document(at place) *document {
	return w.encoder.NewDocument(w.queue, func(c tokenizer.Conversation) error { return w.sequence(c, at) })
}

// unusedKeys returns the keys of x that the chat template ignores: reasoning that the template does not render, and
// template arguments that it does not mention.
func (w *sequenceWriter) unusedKeys(x example) (keys []string) {
	template := ""
	if w.encoder.Chat != nil {
		template = w.encoder.Chat.Source()
	}
	if slices.ContainsFunc(x.Messages, func(m tokenizer.Message) bool { return m.Reasoning != "" }) &&
		!strings.Contains(template, "reasoning_content") && !strings.Contains(template, "</think>") {
		keys = append(keys, "messages[].reasoning_content")
	}
	if x.Arguments == "" {
		return keys
	}
	var arguments map[string]any
	_ = json.Unmarshal([]byte(x.Arguments), &arguments) // Ignore the error: exampleEncoder.With validates the arguments.
	for _, name := range slices.Sorted(maps.Keys(arguments)) {
		if !strings.Contains(template, name) {
			keys = append(keys, "chat_template_kwargs."+name)
		}
	}
	return keys
}

// conversation queues a conversation to be encoded and stored. The work always runs on this machine, because the chat
// template is a program that the user supplies.
func (w *sequenceWriter) conversation(x example, at place) error {
	var records []tokenizer.Conversation
	var cut truncation
	var unreasoned, closed, mismatched bool
	var err error
	work := &offload.Local{TextBytes: textBytes(x), Run: func() {
		if w.markup.Has(x) {
			records, cut, err = w.markup.Records(x)
			closed, mismatched = w.markup.Mismatch(x)
		} else {
			records, cut, unreasoned, err = w.records(w.markup.WithoutEnds(x))
		}
	}}
	if x.Messages == nil {
		w.unmasked.add(at)
	}
	return w.queue.Add(func([]offload.Result) error {
		w.found.addCut(cut)
		switch {
		case errors.Is(err, errTooLong):
			w.found.tooLong.add(at)
			return nil
		case err != nil:
			return at.errorf(w.split.Path, "%v", err)
		case cut.Needed > 0:
			w.found.cut.add(at)
		}
		w.unreasoned.addIf(unreasoned, at)
		w.closed.addIf(closed, at)
		// If older rules misread the example, the warning about data.rules already gives the remedy.
		w.mismatched.addIf(mismatched && x.Outdated == "", at)
		for _, c := range records {
			w.found.kept += int64(countLearned(c.Answer))
			if err := w.sequence(c, at); err != nil {
				return err
			}
		}
		return nil
	}, offload.Item{Local: work})
}

// maxUnreadKeys is the maximum number of keys that a warning lists.
const maxUnreadKeys = 20

func (w *sequenceWriter) noteUnread(keys []string, at place) {
	if len(keys) > 0 {
		w.unread.add(at)
	}
	for _, key := range keys {
		w.unreadKeys = union(w.unreadKeys, []string{strconv.Quote(wording.Clip(key))})
	}
}

// sequence stores a token sequence as one record. The inputs are all tokens except the last, and the targets are all
// tokens except the first.
func (w *sequenceWriter) sequence(c tokenizer.Conversation, at place) error {
	if err := w.input.CheckEmbeddings(c.IDs); err != nil {
		return at.errorf(w.split.Path, "%v", err)
	}
	w.ids = text.AppendTokens(w.ids[:0], w.size, c.IDs)
	w.mask = append(w.mask[:0], make([]byte, len(c.IDs)-1)...)
	w.text.Targets += markTargets(w.mask, w.counts, c.IDs[1:], c.Answer[1:])
	w.prompts.add(w.text.Texts, c.IDs, w.mask)
	if w.text.Texts == 0 {
		w.sample = pieces(w.encoder.Tokenizer, c)
	}
	n := len(c.IDs) - 1
	w.text.Texts, w.text.Tokens, w.text.Longest = w.text.Texts+1, w.text.Tokens+int64(n), max(w.text.Longest, n)
	progress.Report(w.ctx, w.doing, w.text.Texts, 0)
	return w.put(w.ids[:n*w.size], w.ids[w.size:], w.mask)
}

// markTargets sets mask[i] to 1 for each token that contributes to the loss, and increments that token's entry in
// counts. It returns the number of such tokens.
func markTargets(mask []byte, counts []int64, ids []int32, loss []bool) (n int64) {
	mask, loss = mask[:len(ids)], loss[:len(ids)]
	for i, id := range ids {
		if loss[i] {
			mask[i] = 1
			counts[id]++
			n++
		}
	}
	return n
}

// pieces decodes a record into runs of text that alternate between contributing to the loss and not. The first token
// never contributes, because it is not predicted.
func pieces(t *tokenizer.Tokenizer, c tokenizer.Conversation) (all []core.Piece) {
	stream := t.NewStream(false)
	for i, id := range c.IDs {
		if loss := i > 0 && c.Answer[i]; i == 0 || loss != all[len(all)-1].Loss {
			all = append(all, core.Piece{Loss: loss})
		}
		all[len(all)-1].Text += stream.Next(id)
		all[len(all)-1].Tokens++
	}
	all[len(all)-1].Text += stream.Flush()
	return all
}

// warn adds a warning to the table t if o has counted any examples with a problem. It tags the warning with the given
// kind, so that the warnings of that kind from all splits can be merged into one.
func (w *sequenceWriter) warn(t *core.Table, o occurrences, kind, field, message string) {
	if o.count == 0 {
		return
	}
	o.warn(t, field, message)
	core.About(w.split.Seen, core.Topic{Kind: kind, Amount: fmt.Sprint(o.count)}, t.Warnings[len(t.Warnings)-1])
}

func (w *sequenceWriter) warnOfFormatted(t *core.Table) {
	w.warn(t, w.unmasked, "unmasked", w.split.Path, "the model's chat template is already applied to "+
		wording.Plural(int(w.unmasked.count), "text")+" (this is the first). The model is therefore trained on the prompts too, "+
		`and the answers are not scored. To train on the answers alone, write the conversations as "messages"`)
	w.warn(t, w.mismatched, "mismatched", w.split.Path, fmt.Sprintf("the markup of %s (this is the first) differs from "+
		"the model's chat template, so the model may answer poorly. The template writes %q. Format the chats exactly like that, "+
		`write them as "messages", or set data.template to the template that they were formatted with`,
		wording.Plural(int(w.mismatched.count), "formatted chat"), w.markup.Example()))
	w.warn(t, w.closed, "closed", "data.template_arguments", "the data has reasoning in "+
		wording.Plural(int(w.closed.count), "formatted chat")+" (this is the first), but thinking is turned off, "+
		"so the trained model will answer without reasoning. To turn it on, use "+remedy.Set("data.enable_thinking", true))
}

// report adds warnings to the table about examples that were truncated, skipped or only partly read. It also stores
// statistics of the split in w.split.Seen. It returns an error if no record was stored because the answers are too
// long.
func (w *sequenceWriter) report(t *core.Table) error {
	s := w.split
	conversations := func(o occurrences) string { return wording.Plural(int(o.count), "conversation") }
	w.warn(t, w.unanswered, "unanswered", s.Path, "skipped "+conversations(w.unanswered)+
		" with no answer to learn (this is the first); add an answer, or remove the conversation")
	w.warnOfFormatted(t)
	w.warn(t, w.unreasoned, "unreasoned", "data.template_arguments", "the model is not trained on the reasoning in "+conversations(w.unreasoned)+
		" (this is the first), because thinking is turned off. To turn it on, use "+remedy.Set("data.enable_thinking", true))
	t.Warnings = append(t.Warnings, core.NewNotes(w.table)...)
	unit := "line"
	if w.unread.first.numbered {
		unit = "record"
	}
	w.warn(t, w.unread, "unread", s.Path, fmt.Sprintf("some keys are ignored in %s (this is the first): %s; if they matter, move them into the text or the messages",
		wording.Plural(int(w.unread.count), unit), strings.Join(w.unreadKeys, ", ")))
	if t.Records == 0 && w.found.tooLong.count > 0 {
		return &core.Error{Path: "data.length", File: s.Files.Path, Msg: fmt.Sprintf("no answer fits within the limit of %d tokens together with its prompt; %s", w.encoder.Length, w.found.advice())}
	}

	own := t.Warnings
	t.Warnings = slices.Concat(w.found.warnings(), own)
	if s.Seen == nil {
		return nil
	}
	names := make([]string, len(w.counts))
	for id, n := range w.counts {
		if n > 0 {
			names[id] = w.encoder.Tokenizer.Decode([]int32{int32(id)}, false)
		}
	}
	w.text.Cut, w.text.Words = w.found.cut.count, core.MostFrequent(names, w.counts)
	s.Seen.Text = &w.text
	notes := core.NotesOf(s.Seen)
	notes.Warnings, notes.Findings, notes.Sample = own, w.found, w.sample
	*finding.PrefixOf(s.Seen) = w.prompts.bestPrefix()
	skipped := []core.Skipped{w.found.tooLong.skipped("with an answer that does not fit data.length"), w.empty.skipped("with an empty text"), w.unanswered.skipped("without an answer")}
	s.Seen.Skipped = slices.DeleteFunc(append(core.SkippedRows(w.table), skipped...), func(s core.Skipped) bool { return s.Count == 0 })
	return nil
}
