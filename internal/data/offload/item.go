package offload

import (
	"bytes"
	"context"
	"reflect"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/format/imagefile"
	"github.com/lockstep-ml/lockstep/internal/numerics/fingerprint"
	"github.com/lockstep-ml/lockstep/internal/tokenizer"
)

// Item is one image or text to encode. Exactly one of its fields is set.
type Item struct {
	Image *Image
	Text  *Text
	Local *Local
}

// Image is a file to decode and resize.
type Image struct {
	File   []byte
	Rules  imagefile.Rules
	Resize imagefile.Resize
	// Measure asks for Result.Fingerprint and Result.Moments, which stand in for pixels that stay on another machine.
	Measure bool
}

// Text is a text to tokenize.
type Text struct {
	Tokenizer     int // the index of the tokenizer in the Encoder
	Kind          TextKind
	First, Second string
	// MaxLength and TruncateLeft have the same meaning as in tokenizer.Options. They apply to a WholeText or a
	// TextPair.
	MaxLength    int
	TruncateLeft bool
}

// TextKind determines which special tokens the tokenizer adds to a text.
type TextKind int

// These are the kinds of texts.
const (
	WholeText     TextKind = iota
	TextPair               // the pair of texts First and Second
	OpeningText            // the beginning of a longer text; see Opening
	ContinuedText          // a text that continues another; see Continuation
)

// Local is work on a text that cannot be sent to another machine. The Run function stores its own result.
type Local struct {
	Run       func()
	TextBytes int
}

// Result is an encoded item.
type Result struct {
	// For an image, Pixels is the resized image, and Original describes the image before resizing, without its RGB
	// data. If the file cannot be decoded, Broken holds the error message instead.
	Pixels   []byte
	Original imagefile.Image
	Broken   string
	// Fingerprint and Moments describe the pixels, if Image.Measure is set. Moments has an entry for each channel.
	Fingerprint uint64
	Moments     []imagefile.Moments
	// For a text, IDs holds the tokens, TypeIDs holds their types if the text is a pair, and Length is the number of
	// tokens before truncation.
	IDs, TypeIDs []int32
	Length       int
}

// Encoder decodes images and tokenizes texts. Its elements are the tokenizers that a Text can refer to. It is safe for
// concurrent use.
type Encoder []*tokenizer.Tokenizer

// Encode decodes and resizes one image, or tokenizes one text. It fails only if ctx ends while an image waits for
// memory.
func (e Encoder) Encode(ctx context.Context, item Item) (Result, error) {
	switch {
	case item.Image != nil:
		return item.Image.decode(ctx)
	case item.Text != nil:
		return item.Text.tokenize(e[item.Text.Tokenizer]), nil
	}
	item.Local.Run()
	return Result{}, nil
}

func (e Encoder) encodeAll(ctx context.Context, items []Item) (results []Result, err error) {
	results = make([]Result, len(items))
	for i := 0; i < len(items) && err == nil; i++ {
		err = ctx.Err()
		if err == nil {
			results[i], err = e.Encode(ctx, items[i])
		}
	}
	return results, err
}

func (m *Image) pixels() int { return m.Resize.Channels * m.Resize.Height * m.Resize.Width }

func (m *Image) decode(ctx context.Context) (r Result, err error) {
	release, err := imagefile.Reserve(ctx, m.File)
	if err != nil {
		return r, err
	}
	defer release()
	image, broken := imagefile.Decode(m.File, m.Rules)
	if broken != nil {
		return Result{Broken: broken.Error()}, nil
	}
	r.Pixels = make([]byte, m.pixels())
	m.Resize.Encode(r.Pixels, image)
	image.RGB = [3][]byte{}
	r.Original = *image
	if m.Measure {
		r.Fingerprint, r.Moments = fingerprint.Of(r.Pixels), make([]imagefile.Moments, m.Resize.Channels)
		imagefile.AddMoments(r.Moments, r.Pixels)
	}
	return r, nil
}

func (r Result) isBroken() bool { return r.Broken != "" }

func (x *Text) tokenize(t *tokenizer.Tokenizer) Result {
	switch x.Kind {
	case OpeningText:
		return Result{IDs: Opening(t, x.First)}
	case ContinuedText:
		return Result{IDs: Continuation(t, x.First)}
	}
	encode := func(o tokenizer.Options) Result {
		if x.Kind != TextPair {
			return Result{IDs: t.Encode(x.First, o).IDs}
		}
		e := t.EncodePair(x.First, x.Second, o)
		return Result{IDs: e.IDs, TypeIDs: e.TypeIDs}
	}
	r := encode(tokenizer.Options{})
	length := len(r.IDs)
	if length > x.MaxLength {
		r = encode(tokenizer.Options{MaxLength: x.MaxLength, TruncateLeft: x.TruncateLeft})
	}
	r.Length = length
	return r
}

// Opening tokenizes the beginning of a longer text. The result has no end token, and has the start token exactly once
// if the tokenizer adds one.
func Opening(t *tokenizer.Tokenizer, text string) []int32 {
	all := t.Encode(text, tokenizer.Options{})
	ids, added := all.IDs, all.Sequences
	for len(ids) > 1 && added[len(ids)-1] < 0 { // Drop the end tokens, because the text continues.
		ids = ids[:len(ids)-1]
	}
	if len(ids) > 1 && added[0] < 0 && ids[0] == ids[1] {
		ids = ids[1:]
	}
	return ids
}

// Continuation tokenizes a text that continues another text. Some tokenizers insert a space at the start of a text, but
// not after a line break. The text is therefore tokenized after a line break, whose tokens are then removed.
func Continuation(t *tokenizer.Tokenizer, text string) []int32 {
	ids := func(s string) []int32 { return t.Encode(s, tokenizer.Options{NoSpecialTokens: true}).IDs }
	before, all := ids("\n"), ids("\n"+text)
	if n := len(before); len(all) >= n && slices.Equal(all[:n], before) {
		return all[n:]
	}
	return ids(text)
}

// cost returns how much an item counts toward the size of a batch, which is roughly the bytes that it occupies while
// queued.
func (item Item) cost() int {
	const perTextByte = 16
	switch {
	case item.Image != nil:
		return max(len(item.Image.File)+item.Image.pixels(), batchCost/maxImages)
	case item.Text != nil:
		return perTextByte * (len(item.Text.First) + len(item.Text.Second))
	}
	return perTextByte * item.Local.TextBytes
}

// fits reports whether a result from another machine is well-formed for the item, with the right number of pixels or
// with valid token ids. If kept is true, the pixels have stayed on that machine.
func (e Encoder) fits(r Result, item Item, kept bool) bool {
	if m := item.Image; m != nil {
		return r.isBroken() || (kept || len(r.Pixels) == m.pixels()) && (!m.Measure || len(r.Moments) == m.Resize.Channels)
	}
	unknown := func(id int32) bool { return id < 0 || int(id) >= e[item.Text.Tokenizer].VocabSize() }
	return !slices.ContainsFunc(r.IDs, unknown) && (item.Text.Kind != TextPair || len(r.TypeIDs) == len(r.IDs))
}

// equal compares two results. It treats empty and nil slices as equal, because gob does not preserve the difference.
// If r has no pixels, the measurements stand in for them.
func (r Result) equal(o Result) bool {
	samePixels := (len(r.Pixels) == 0 || bytes.Equal(r.Pixels, o.Pixels)) && r.Fingerprint == o.Fingerprint && slices.Equal(r.Moments, o.Moments)
	return samePixels && reflect.DeepEqual(r.Original, o.Original) && r.Broken == o.Broken &&
		slices.Equal(r.IDs, o.IDs) && slices.Equal(r.TypeIDs, o.TypeIDs) && r.Length == o.Length
}
