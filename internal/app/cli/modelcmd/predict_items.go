package modelcmd

import (
	"cmp"
	"fmt"
	"strconv"

	"github.com/lockstep-ml/lockstep/internal/app/usererr"
	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// defaultItems is the number of recommendations without --top.
const defaultItems = 10

// itemsView is the JSON form of what a recommender predicts.
type itemsView struct {
	User    string     `json:"user,omitempty"`
	Popular bool       `json:"popular,omitempty"` // the items are the most popular ones
	Items   []itemView `json:"items,omitzero"`

	rank int // of the item that a row of a table shows, from 1
}

type itemView struct {
	Item  string         `json:"item"`
	Score jobjson.Number `json:"score"`
}

func newItemsView(p model.Prediction, top int) itemsView {
	v := itemsView{User: p.User, Popular: p.Popular, Items: []itemView{}}
	for _, c := range p.Items[:min(cmp.Or(top, defaultItems), len(p.Items))] {
		v.Items = append(v.Items, itemView{c.Name, jobjson.Number(c.Probability)})
	}
	return v
}

// checkItems refuses a --top that a recommender cannot fill.
func checkItems(top string) error {
	if n, _ := strconv.Atoi(top); top == "all" || n > model.MaxItems {
		return usererr.Usage(fmt.Errorf("--top %s: a recommender gives at most %d items; expected 1 to %[2]d", top, model.MaxItems))
	}
	return nil
}

// text returns the parts of a readable line.
func (v itemsView) text() (parts []string) {
	if v.Items == nil {
		return nil
	}
	if parts = []string{v.User + ":"}; v.Popular {
		parts = []string{v.User + " (popular items):"}
	}
	for _, item := range v.Items {
		parts = append(parts, item.Item)
	}
	if len(v.Items) == 0 {
		return append(parts, "no item is left")
	}
	return parts
}

// cells returns the cells of a recommendation in a table; none for other predictions.
func (v itemsView) cells() []string {
	switch {
	case v.Items == nil:
		return nil
	case v.rank == 0:
		return []string{v.User}
	}
	item := v.Items[v.rank-1]
	return []string{v.User, strconv.Itoa(v.rank), item.Item, strconv.FormatFloat(float64(item.Score), 'g', -1, 64), strconv.FormatBool(v.Popular)}
}
