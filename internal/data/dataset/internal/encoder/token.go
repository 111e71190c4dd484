package encoder

import (
	"encoding/binary"
	"strconv"

	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// tokenBins is the number of quantile bins into which a numeric column is divided when it is encoded as a token.
const tokenBins = 16

// Token encodes a category, or the quantile bin of a number, as a single token. The token is in the same vocabulary as
// the table's text, so that one embedding layer reads both. A missing value has a token of its own.
type Token struct {
	column     string
	categories Categories
	other      bool
	quantile   *Quantile // nil unless the column is a number
	vocabulary *Vocabulary
}

// NewToken returns the Token encoder for a column. The vocabulary must contain the column's TokenNames.
func NewToken(c shard.Column, vocabulary *Vocabulary) Token {
	t := Token{column: c.Name, categories: NewCategories(c.Categories), other: c.Other, vocabulary: vocabulary}
	if len(c.Quantiles) > 0 {
		t.quantile = new(NewQuantile(c.Quantiles))
	}
	return t
}

// TokenNames returns the names of all tokens that the column can be encoded as. They cannot collide with text, because
// splitting a text never produces such a token.
func TokenNames(c shard.Column) []string {
	names := []string{tokenName(c.Name, " missing"), tokenName(c.Name, " other")}
	for _, w := range c.Categories {
		names = append(names, tokenName(c.Name, "="+w))
	}
	for bin := range min(len(c.Quantiles), tokenBins) {
		names = append(names, tokenName(c.Name, " bin "+strconv.Itoa(bin)))
	}
	return names
}

func tokenName(column, value string) string { return "<" + column + value + ">" }

// Encode implements Encoder.
func (t Token) Encode(dst []byte, v Value) ([]byte, Result) {
	value, r := " other", Result{Index: int32(len(t.categories.words)), Invalid: !t.other}
	if v.Missing {
		value, r.Invalid = " missing", true
	} else if t.quantile != nil {
		value, r = " bin "+strconv.Itoa(min(int(t.quantile.Rank(v.Number)*tokenBins), tokenBins-1)), Result{}
	} else if i, known := t.categories.Find(v.Text); known {
		value, r = "="+t.categories.words[i], Result{Index: i}
	}
	return binary.LittleEndian.AppendUint32(dst, uint32(t.vocabulary.ID(tokenName(t.column, value)))), r
}
