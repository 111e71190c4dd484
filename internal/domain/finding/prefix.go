package finding

// Prefix holds the tokens with which many records of a language model begin, and the fraction of the records that do.
// None of these tokens has a loss.
type Prefix struct {
	Tokens   []int32 `json:"tokens"`
	Fraction float64 `json:"fraction"`
}

// PrefixHolder is embedded in dataset.Part. It lets other packages of this module reach the split's prefix through
// [PrefixOf], without adding a field or a method to the public API.
type PrefixHolder struct{ prefix Prefix }

func (h *PrefixHolder) heldPrefix() *Prefix { return &h.prefix }

// PrefixOf returns the prefix of a *dataset.Part.
func PrefixOf(part interface{ heldPrefix() *Prefix }) *Prefix { return part.heldPrefix() }
