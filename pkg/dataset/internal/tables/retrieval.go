package tables

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/tablefile"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Retrieval data have a query, its positives and its negatives in a row; the last two may be lists.
//
// For the contrastive loss, each positive gives a record. A column of negatives becomes as many inputs as
// its longest list has texts, NAME, NAME#2, …, and the inputs that a row does not fill have no tokens.
// For a reranker, each positive and each negative gives a record: see tablefile.Unnest.

// defaultNegatives makes groups of 8 documents, as the bge models are trained with.
const defaultNegatives = 7

func retrievalFields() []nn.Field {
	return []nn.Field{
		{Name: "prompts", Type: nn.TypeMap, Summary: "texts that a pretrained model reads before each text, by name: `query` for anchors, `document` or `passage` for positives and negatives, " +
			"`default` for other texts and in place of the first two. They replace those of the model"},
		{Name: "max_negatives", Type: nn.TypeInteger, Min: core.Bound(1), Max: core.Bound(64),
			Summary: fmt.Sprintf("with the contrastive loss: how many texts of a list of hard negatives are used; by default %d", defaultNegatives)},
		{Name: "negatives", Type: nn.TypeTexts, Summary: "for a reranker: columns of texts, or lists of them, that do not match. Each row becomes pairs, " +
			"whose target is 0 for these and 1 for the second column of the input; filled in when the job is resolved"},
	}
}

// roles returns the inputs that are the anchor and the positive.
func (o *CSV) roles() (anchor, positive string) {
	return cmp.Or(o.Roles[0], "anchor"), cmp.Or(o.Roles[1], "positive")
}

// decodePrompts returns the field prompts, with "document" if it has another name of that.
func decodePrompts(a nn.Args) map[string]string {
	prompts := maps.Clone(a.Map("prompts"))
	if _, ok := prompts["document"]; !ok {
		if other := cmp.Or(prompts["passage"], prompts["corpus"]); other != "" {
			prompts["document"] = other
		}
	}
	return prompts
}

// promptOf returns the prompt of the input of a tokenizer.
func (o *CSV) promptOf(t shard.Tokenizer) string {
	if o.Prompts == nil {
		return t.Prompt
	}
	name := "document"
	if anchor, _ := o.roles(); t.Input == anchor {
		name = "query"
	}
	if prompt, ok := o.Prompts[name]; ok && o.Target == "" {
		return prompt
	}
	return o.Prompts["default"]
}

// isNegative reports whether a column holds hard negatives for the contrastive loss.
func (o *CSV) isNegative(name string) bool {
	input := InputOfColumn(o, name)
	anchor, positive := o.roles()
	return o.Target == "" && o.Inputs[anchor] != nil && input != anchor && input != positive && len(o.Inputs[input]) == 1 && o.IsText(input)
}

// unnest says which lists of the table are several records.
func (o *CSV) unnest() (u tablefile.Unnest) {
	_, positive := o.roles()
	switch columns := inputColumns(o); {
	case o.unlabelled:
	case len(o.Negatives) > 0 && len(columns) == 2:
		u = tablefile.Unnest{Positive: columns[1], Negatives: o.Negatives, Label: o.Target}
	case o.Target == "" && len(o.Inputs[positive]) == 1 && o.IsText(positive):
		u.Positive = o.Inputs[positive][0]
	}
	return u
}

func (o *CSV) checkRetrieval(bad core.Reporter) {
	if o.MaxNegatives > 0 && o.Target != "" {
		bad("max_negatives", "is for the contrastive loss, but the data has a target; remove it")
	}
	if len(o.Negatives) == 0 {
		return
	}
	if inputs := core.SortedKeys(o.Inputs); len(inputs) != 1 || len(o.Inputs[inputs[0]]) != 2 || !o.IsText(inputs[0]) ||
		len(TargetNames(o)) != 1 || ColumnType(o, o.Target) != core.ColNumber {
		bad("negatives", "needs one input of two texts, and a name for the numeric target that it adds; remove it, and let the job of a reranker have no target")
	}
	for _, name := range o.Negatives {
		if o.Columns[name] != core.ColText || InputOfColumn(o, name) != "" {
			bad("negatives", "%q is not one of columns with the type text, or it is part of the input; correct it", name)
		}
	}
}

// seeText counts the lists of a text column, and returns the text to learn words from.
func (l *learner) seeText(field string) string {
	if l.opts.isNegative(l.name) {
		if texts, isList := cell.TextList(field); isList {
			l.longest = max(l.longest, len(texts))
			for i := range texts {
				texts[i] = strings.TrimSpace(texts[i])
			}
			return strings.Join(texts, " ")
		}
	}
	if cell.IsList(field) {
		l.lists++
	}
	return field
}

// completeText notes the number of negatives of a text column. It refuses other lists in retrieval data;
// elsewhere, a list such as that of a recipe's ingredients may well serve as a text.
func (l *learner) completeText(c *shard.Column, rows *tablefile.Rows) error {
	if n := min(l.longest, cmp.Or(l.opts.MaxNegatives, defaultNegatives)); n > 1 {
		c.Shape = []int{n}
	}
	if l.lists == 0 || 2*l.lists < l.values || l.opts.Target != "" && len(l.opts.Negatives) == 0 {
		return nil
	}
	return rows.Source.Errorf("column %q holds lists, but a field of type text is one text; join each list into one text. "+
		"Words with a tag each are for token classification, with %s. "+
		"The positives and negatives of a job without a target may be lists of strings, written as in JSON", l.name, remedy.Set("data.format", "tagged"))
}

// withItems returns the feature of an input, followed by one for each further text of a list of negatives.
func withItems(f shard.Feature, fit shard.Fit) []shard.Feature {
	all := []shard.Feature{f}
	i := slices.IndexFunc(fit.Columns, func(c shard.Column) bool {
		return c.Type == core.ColText && len(c.Shape) == 1 && c.Name == f.Columns[0]
	})
	for name := f.Name; i >= 0 && len(all) < min(fit.Columns[i].Shape[0], 64); {
		f.Name = fmt.Sprintf("%s#%d", name, len(all)+1) // Fit.TokenizerOf knows this form
		all = append(all, f)
	}
	return all
}

// numberItems tells the columns of negatives which text of their list each reads.
func (c *RowEncoder) numberItems() {
	items := map[int]int{} // by plane
	for i := range c.Inputs {
		if col := &c.Inputs[i]; c.Opts.isNegative(col.Name) {
			if col.item = 1; i > 0 && c.Inputs[i-1].Name == col.Name {
				col.item += c.Inputs[i-1].item
			}
			items[col.plane] = col.item
		}
	}
	for _, t := range c.pretrained {
		t.columns[0].item = items[t.columns[0].plane]
	}
}

// textOf returns the text of a column in the current row; "" for a negative that the row lacks. The items
// of a list must be asked for in their order.
func (c *RowEncoder) textOf(col *csvColumn) string {
	switch field := c.Rows.Text(col.At); col.item {
	case 0:
		return field
	case 1:
		c.negatives, _ = cell.TextList(field)
	}
	if col.item > len(c.negatives) {
		return ""
	}
	if !c.Opts.rules().UntrimmedTexts() {
		return strings.TrimSpace(c.negatives[col.item-1])
	}
	return c.negatives[col.item-1]
}

// encodeNegative encodes one text of a column of negatives, unless a pretrained tokenizer does.
func (c *RowEncoder) encodeNegative(col *csvColumn) error {
	text := strings.TrimSpace(c.textOf(col))
	if col.item == 1 && text == "" {
		col.Missing++
	} else if col.item == 1 {
		col.Present, col.longest = col.Present+1, max(col.longest, len(c.negatives))
	}
	if c.Planes[col.plane] = c.Planes[col.plane][:0]; text != "" && col.Encoder != nil {
		c.encodeText(col, text)
	}
	return c.Rows.CheckText(col.Name, text)
}

// noteList warns of a list in a text column.
func (c *RowEncoder) noteList(col *csvColumn, text string) {
	if !cell.IsList(text) || len(c.pretrained) == 0 && !hasPlainItems(text) {
		return
	}
	if c.Opts.unlabelled {
		c.warnRow(col, "the text is a list, and is read as one text, with its brackets and quotes")
	} else if !slices.Contains(c.listColumns, col.Name) {
		c.listColumns = append(c.listColumns, col.Name)
	}
}

// hasPlainItems reports whether a list begins with anything but an object. Lists of objects are read as words on purpose.
func hasPlainItems(list string) bool {
	items := strings.TrimLeft(list, "[ \t\r\n")
	return !strings.HasPrefix(items, "{") && !strings.HasPrefix(items, "]")
}

func (w *warner) warnLists() {
	for _, name := range w.listColumns {
		w.warn("columns."+name, "column %q has lists among its texts, and each is read as one text, with its brackets and quotes; write one text per field", name)
	}
	for _, col := range w.Inputs {
		if used := append(slices.Clip(col.Shape), 1)[0]; w.training && col.longest > used {
			w.warn("columns."+col.Name, "column %q has up to %d negatives in a row, of which the first %d are used; max_negatives sets that number", col.Name, col.longest, used)
		}
	}
}
