package tokenizer

import (
	"encoding/json"
	"errors"
	"fmt"
)

// slot is one element of a post-processor's template. It stands either for one special token or for all tokens of one
// input text.
type slot struct {
	sequence int // the index of the input text (0 or 1), or -1 (none) for a special token
	id       int32
	typeID   int32
}

// layout holds a post-processor's two templates: first for a single text, then for a pair of texts.
type layout [2][]slot

type postProcessorSpec struct {
	Type          string
	Processors    []*postProcessorSpec
	CLS, SEP      [2]json.RawMessage // each is a [token, id] pair
	Single, Pair  []slotSpec
	SpecialTokens map[string]struct{ IDs []int32 } `json:"special_tokens"`
}

type slotSpec struct {
	Sequence, SpecialToken *struct {
		ID     string
		TypeID int32 `json:"type_id"`
	}
}

// build returns the post-processor's templates for arranging texts and special tokens. It returns nil if the
// post-processor does not change the ids.
func (p *postProcessorSpec) build() (*layout, error) {
	if p == nil {
		return nil, nil
	}
	switch p.Type {
	case "ByteLevel":
		return nil, nil
	case "Sequence":
		all, err := buildAll(p.Processors, (*postProcessorSpec).build)
		var only *layout
		for _, l := range all {
			if l != nil && only != nil {
				return nil, errors.New("the tokenizer has several post-processors that add special tokens, but lockstep supports only one")
			} else if l != nil {
				only = l
			}
		}
		return only, err
	case "BertProcessing", "RobertaProcessing":
		a, cls, sep := slot{}, slot{sequence: none}, slot{sequence: none}
		if err := errors.Join(json.Unmarshal(p.CLS[1], &cls.id), json.Unmarshal(p.SEP[1], &sep.id)); err != nil {
			return nil, fmt.Errorf("the post-processor %s has no valid ids for its cls and sep tokens: %w", p.Type, err)
		}
		if p.Type == "BertProcessing" {
			return &layout{{cls, a, sep}, {cls, a, sep, {sequence: 1, typeID: 1}, {none, sep.id, 1}}}, nil
		}
		return &layout{{cls, a, sep}, {cls, a, sep, sep, {sequence: 1}, sep}}, nil
	case "TemplateProcessing":
		single, err1 := p.slots(p.Single, 1)
		pair, err2 := p.slots(p.Pair, 2)
		return &layout{single, pair}, errors.Join(err1, err2)
	}
	return nil, fmt.Errorf("the post-processor %q is not supported", p.Type)
}

func (p *postProcessorSpec) slots(specs []slotSpec, texts int) (slots []slot, err error) {
	for i, s := range specs {
		switch {
		case s.Sequence != nil && s.Sequence.ID == "A":
			slots = append(slots, slot{sequence: 0, typeID: s.Sequence.TypeID})
		case s.Sequence != nil && s.Sequence.ID == "B" && texts == 2:
			slots = append(slots, slot{sequence: 1, typeID: s.Sequence.TypeID})
		case s.SpecialToken != nil && p.SpecialTokens[s.SpecialToken.ID].IDs != nil:
			for _, id := range p.SpecialTokens[s.SpecialToken.ID].IDs {
				slots = append(slots, slot{none, id, s.SpecialToken.TypeID})
			}
		default:
			return nil, fmt.Errorf("item %d of the post-processor's template is invalid: it must be an input "+
				"sequence or a token that special_tokens lists", i+1)
		}
	}
	return slots, nil
}
