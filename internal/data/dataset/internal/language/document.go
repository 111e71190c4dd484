package language

import (
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/data/offload"
	"github.com/lockstep-ml/lockstep/internal/tokenizer"
)

// document splits a text of any size, followed by the end-of-sequence token, into token sequences. Consecutive
// sequences overlap by one token, so every token except the first is predicted exactly once.
type document struct {
	encoder exampleEncoder
	queue   *offload.Queue
	emit    func(tokenizer.Conversation) error
	text    []string // text holds the pieces of text that have not been tokenized yet.
	ids     []int32  // ids holds the tokens that have not been emitted yet.
	begun   bool
}

// NewDocument starts a new document. The queue tokenizes the document's text and calls emit with each sequence, which
// is only valid until emit returns. The queue's first tokenizer must be e.Tokenizer.
func (e exampleEncoder) NewDocument(queue *offload.Queue, emit func(tokenizer.Conversation) error) *document {
	return &document{encoder: e, queue: queue, emit: emit}
}

// Write appends text to the document. It tokenizes up to the last space that follows a word, because no token spans
// that boundary. The rest is kept for the next call.
func (d *document) Write(text string) error {
	at := strings.LastIndexByte(text, ' ')
	at = len(strings.TrimRight(text[:max(at, 0)], " \t\r\n"))
	if at > 0 && text[at] == ' ' {
		d.text = append(d.text, text[:at])
		if err := d.tokenize(false); err != nil {
			return err
		}
		text = text[at:]
	}
	d.text = append(d.text, text)
	return nil
}

// End appends the final piece of text and the end-of-sequence token, and queues the rest of the document to be emitted.
func (d *document) End(text string) error {
	d.text = append(d.text, text)
	return d.tokenize(true)
}

func (d *document) tokenize(last bool) error {
	text := &offload.Text{Kind: offload.OpeningText, First: strings.Join(d.text, "")}
	if d.begun {
		text.Kind = offload.ContinuedText
	}
	d.begun, d.text = true, nil
	return d.queue.Add(func(r []offload.Result) error {
		d.ids = append(d.ids, r[0].IDs...)
		if !last {
			return d.flush(d.encoder.Length + 1)
		}
		d.ids = d.encoder.ended(d.ids)
		return d.flush(2)
	}, offload.Item{Text: text})
}

// flush emits sequences from d.ids for as long as at least minTokens tokens remain.
func (d *document) flush(minTokens int) error {
	loss := slices.Repeat([]bool{true}, min(len(d.ids), d.encoder.Length+1))
	for len(d.ids) >= minTokens {
		n := min(len(d.ids), d.encoder.Length+1)
		if err := d.emit(tokenizer.Conversation{IDs: d.ids[:n], Answer: loss[:n]}); err != nil {
			return err
		}
		d.ids = d.ids[n-1:]
	}
	return nil
}
