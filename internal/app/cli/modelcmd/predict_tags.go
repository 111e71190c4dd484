package modelcmd

import (
	"fmt"
	"io"
	"strconv"

	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// taggingView is the JSON form of what a token classifier predicts.
type taggingView struct {
	Entities []spanView `json:"entities,omitzero"` // absent if the tags mark none
	Words    []spanView `json:"words,omitzero"`

	spans []spanView // the entities, or else the words
	span  *spanView  // the one that a row of a table shows
}

// spanView is a model.Span whose probability need not be finite.
type spanView struct {
	model.Span
	Probability jobjson.Number `json:"probability"`
}

func newTaggingView(p model.Prediction) taggingView {
	view := func(spans []model.Span) (all []spanView) {
		if spans != nil {
			all = []spanView{}
		}
		for _, s := range spans {
			all = append(all, spanView{s, jobjson.Number(s.Probability)})
		}
		return all
	}
	return taggingView{Entities: view(p.Entities), Words: view(p.Words), spans: view(p.Spans())}
}

// text returns the parts of a readable line.
func (v taggingView) text() (parts []string) {
	for _, s := range v.Entities {
		parts = append(parts, fmt.Sprintf("%s %q %d:%d (%.1f %%)", s.Tag, s.Text, s.Start, s.End, 100*float64(s.Probability)))
	}
	switch {
	case v.Entities == nil:
		for _, s := range v.Words {
			parts = append(parts, s.Text+"/"+s.Tag)
		}
	case parts == nil:
		return []string{"no entity"}
	}
	return parts
}

// cells returns the cells of a span in a table; none if s is nil.
func (s *spanView) cells() []string {
	if s == nil {
		return nil
	}
	return []string{s.Text, s.Tag, strconv.Itoa(s.Start), strconv.Itoa(s.End), strconv.FormatFloat(float64(s.Probability), 'g', -1, 64)}
}

// writeAll writes a row for each span or item of a prediction, or one if it has none.
func (t *predictionTable) writeAll(out io.Writer, a predictionView) error {
	if len(a.spans)+len(a.Items) == 0 {
		return t.write(out, a)
	}
	for i := range len(a.spans) + len(a.Items) {
		if a.rank = i + 1; a.Items == nil {
			a.span = &a.spans[i]
		}
		if err := t.write(out, a); err != nil {
			return err
		}
	}
	return nil
}
