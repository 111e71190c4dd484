package layer

import (
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
)

// Embedding looks up a trained vector for each token, y = table[token]. For B records of T tokens each, the shapes are:
//
//	x  (B, T) tokens      y, dy  (B, T, Dim)      table, dtable  (Tokens, Dim)
//
// If the layer looks up only one token of each record (see Column), y has the shape (B, Dim).
type Embedding struct {
	// dim is the length of an embedding vector. Each is the number of tokens that are looked up per record. size is the
	// number of elements in the embedding table.
	dim, Each, size int
	// Column is the index of the token to look up in each record, or -1 for all tokens. Columns is the number of tokens
	// in a record.
	Column, Columns int
}

// LargeTable is the size, in elements, from which unused rows in an embedding table are worth a warning.
const LargeTable = 1 << 22

func embeddingKind() LayerKind {
	return LayerKind{
		Entry: schema.Entry{Name: "embedding", Class: schema.ClassLayer, Shapes: "tokens (t) -> (t, dim); (dim) of one column", Summary: "a trained vector for each token of the input",
			Fields: []schema.Field{
				schema.Integer("dim", 0, "length of the vectors").Needed().AtLeast(1).AtMost(1 << 20).Nameless(),
				schema.Integer("column", -1, "the index of the ID column to embed, such as 0 for the user in (user, film). -1 embeds all columns").AtLeast(-1),
				schema.Integer("tokens", 0, "the number of rows in the embedding, if you need more than the vocabulary has. With this field, the input "+
					"may also be numbers that other layers computed, as long as they are valid token IDs").AtLeast(0).AtMost(1 << 26),
				schema.Field{Name: "deviation", Type: schema.TypeNumber, Summary: "the standard deviation of the initial vectors. The default is 1 for a " +
					"vocabulary of up to 256 tokens, such as characters, and 0.1 for a larger one"}.Over(0),
			}},
		Fit: fitEmbedding,
	}
}

func fitEmbedding(s *Site) Fitted {
	if len(s.In) != 1 || s.In[0].Tokens == 0 && s.Int("tokens") == 0 {
		s.Fail("", "embedding reads tokens, but its input is numbers. Make it the first layer, and use data with text or ids. "+
			"If the numbers are ids, set the layer's field tokens to the size of the vocabulary")
		return Fitted{}
	}
	in := s.In[0]
	if n := s.Int("tokens"); n > 0 && n < in.Tokens {
		s.Fail("tokens", "the embedding has only %d rows, but the vocabulary has %d tokens; raise tokens or remove it", n, in.Tokens)
	}
	in.Tokens = max(in.Tokens, s.Int("tokens"))
	l := Embedding{dim: s.Int("dim"), Each: shapes.Size(in.Shape), Column: s.Int("column"), Columns: shapes.Size(in.Shape)}
	l.size = in.Tokens * l.dim
	f := Fitted{Out: append(slices.Clone(in.Shape), l.dim)}
	if l.Column >= l.Columns {
		s.Fail("column", "there is no column %d; the input has only the columns 0 to %d", l.Column, l.Columns-1)
	}
	if l.Column >= 0 {
		l.Each, f.Out = 1, []int{l.dim}
	}
	if l.Column >= 0 && l.Columns > 1 && l.size >= LargeTable && s.positions == 0 && s.Int("tokens") == 0 {
		s.warn(fmt.Sprintf("this embedding is larger than necessary: it reads one of %d columns, but has a row for each of the %d ids of "+
			"all columns. To make a new model smaller, give each column its own input in data.inputs (see "+
			"docs/reference/job/example-jobs.md#rating-prediction for the limits)", l.Columns, in.Tokens))
	}
	deviation := s.Float("deviation")
	switch {
	case deviation > 0:
	case in.Tokens <= 256:
		deviation = 1
	default:
		deviation = 0.1
	}
	f.Layer, f.KeepInts = l, []int{l.Each}
	f.Params = []Param{{Name: "weight", Shape: []int{in.Tokens, l.dim}, Init: Init{Kind: "normal", Deviation: deviation}, bf16: true, lookup: true}}
	if s.In[0].Tokens == 0 {
		return s.readComputed(l, f)
	}
	return f
}

// Forward implements Layer.
func (l Embedding) Forward(p *Pass) {
	ids, tokens := p.KeepInts(0), p.Tokens()
	if l.Column < 0 {
		copy(ids, tokens)
	} else {
		for i := range ids {
			ids[i] = tokens[i*l.Columns+l.Column]
		}
	}
	p.gather(p.Y(), 0, ids, l.dim)
}

// Backward implements Layer.
func (l Embedding) Backward(p *Pass) {
	p.Engine().ScatterAddLanes(p.Grad(0), p.DY(), p.KeepInts(0), l.dim, l.size, p.LaneRows(l.Each))
}

// tokenTypes looks up a vector for the segment that each token belongs to:
//
//	x  (B, T, 2) tokens and their types, or (B, T) tokens of type 0      y  (B, T, Dim)
type tokenTypes struct {
	Embedding
	types int
}

func tokenTypesKind() LayerKind {
	return LayerKind{
		Entry: schema.Entry{Name: "token_types", Class: schema.ClassLayer, Shapes: "tokens (t, 2) or (t) -> (t, dim)",
			Summary: "segment embeddings, as in BERT: a trained vector for the first and for the second text of a pair",
			Fields: []schema.Field{
				schema.Integer("dim", 0, "length of the vectors").Needed().AtLeast(1).AtMost(1 << 20).Nameless(),
				schema.Integer("types", 2, "the number of segment types. Any higher type uses the last vector").AtLeast(1).AtMost(1 << 10),
			}},
		Fit: func(s *Site) Fitted {
			in := s.In[0]
			l := tokenTypes{Embedding{dim: s.Int("dim"), Each: 1, Columns: 1}, s.Int("types")}
			out, position := []int{l.dim}, in.Shape
			if s.positions == 0 && len(position) > 0 {
				l.Each, out, position = position[0], []int{position[0], l.dim}, position[1:]
			}
			l.Columns, l.size = shapes.Size(position), l.types*l.dim
			if len(s.In) != 1 || in.Tokens == 0 || l.Columns > 2 {
				s.Fail("", "token_types must read the tokens of a text or of a text pair; set the layer's `from` field to the model's text "+
					"input")
			}
			return Fitted{Layer: l, Out: out, KeepInts: []int{l.Each},
				Params: []Param{{Name: "weight", Shape: []int{l.types, l.dim}, Init: Init{Kind: "normal"}}}}
		},
	}
}

func (l tokenTypes) Forward(p *Pass) {
	types, tokens := p.KeepInts(0), p.Tokens()
	for i := range types {
		types[i] = 0
		if l.Columns == 2 {
			types[i] = min(tokens[2*i+1], int32(l.types-1))
		}
	}
	p.Engine().Gather(p.Y(), p.Param(0), types, l.dim)
}
