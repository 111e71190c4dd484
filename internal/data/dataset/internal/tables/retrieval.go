package tables

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tablefile"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// This file handles retrieval data, in which each row holds a query, its positive texts and its negative texts. The
// positives and negatives may be lists.
//
// For the contrastive loss, each positive produces one record. A column of negatives expands into one input per list
// position, called NAME, NAME#2, and so on. If a row's list is too short, the remaining inputs get no tokens.
//
// For a reranker, each positive and each negative produces one record, as described at tablefile.Unnest.

// defaultNegatives is the default number of hard negatives per query. Together with the positive, it gives groups of 8
// documents, as used to train the BGE models.
const defaultNegatives = 7

func retrievalFields() []nn.Field {
	return []nn.Field{
		{Name: "prompts", Type: nn.TypeMap, Summary: "prefixes that are put before each text, replacing the pretrained model's own prompts. The key " +
			"`query` applies to anchors, and `document` or `passage` to positives and negatives. The key `default` applies to all texts that no other " +
			"key covers"},
		{Name: "max_negatives", Type: nn.TypeInteger, Min: core.Bound(1), Max: core.Bound(64),
			Summary: fmt.Sprintf("the number of hard negatives that the `contrastive` loss uses from each row's list. The default is %d", defaultNegatives)},
		{Name: "negatives", Type: nn.TypeTexts, Summary: "for a reranker, the columns that hold negative examples, as texts or lists of texts. Each " +
			"row is expanded into text pairs, with the target 1 for the row's own pair and 0 for each negative. lockstep fills in this field"},
	}
}

// roles returns the names of the anchor input and the positive input for contrastive training.
func (o *CSV) roles() (anchor, positive string) {
	return cmp.Or(o.Roles[0], "anchor"), cmp.Or(o.Roles[1], "positive")
}

// decodePrompts returns the value of the job field "prompts". It accepts the keys "passage" and "corpus" as synonyms of
// "document".
func decodePrompts(a nn.Args) map[string]string {
	prompts := maps.Clone(a.Map("prompts"))
	if _, ok := prompts["document"]; !ok {
		if other := cmp.Or(prompts["passage"], prompts["corpus"]); other != "" {
			prompts["document"] = other
		}
	}
	return prompts
}

// promptOf returns the prompt to put before each text that tokenizer t encodes. The job's prompts take precedence over
// the tokenizer's own.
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

// unnest returns the settings that make the table reader expand lists of positives and negatives into separate records.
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
		bad("max_negatives", "max_negatives only applies to the contrastive loss, but the data has a target; remove max_negatives")
	}
	if len(o.Negatives) == 0 {
		return
	}
	if inputs := core.SortedKeys(o.Inputs); len(inputs) != 1 || len(o.Inputs[inputs[0]]) != 2 || !o.IsText(inputs[0]) ||
		len(TargetNames(o)) != 1 || ColumnType(o, o.Target) != core.ColNumber {
		bad("negatives", "negatives requires one input with two text columns, and a name for the numeric target that it generates; for a reranker, remove both negatives and the target, and lockstep fills them in")
	}
	for _, name := range o.Negatives {
		if o.Columns[name] != core.ColText || InputOfColumn(o, name) != "" {
			bad("negatives", "column %q must have the type text in data.columns, and must not be part of an input", name)
		}
	}
}

// seeText updates the statistics about lists in a text column, and returns the text from which the vocabulary is
// learned. A list of hard negatives is joined into a single text.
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

// completeText finishes the fit of a text column. For a column of hard negatives, it records how many are used per row.
// In retrieval data, it rejects any other column that holds mostly lists. Other data may contain lists, because a list
// such as a recipe's ingredients works well as a text.
func (l *learner) completeText(c *shard.Column, rows *tablefile.Rows) error {
	if n := min(l.longest, cmp.Or(l.opts.MaxNegatives, defaultNegatives)); n > 1 {
		c.Shape = []int{n}
	}
	if l.lists == 0 || 2*l.lists < l.values || l.opts.Target != "" && len(l.opts.Negatives) == 0 {
		return nil
	}
	return rows.Source.Errorf("column %q holds lists, but a text column must hold one string per row; join each list into one string. "+
		"For token classification, where each word has a tag, use %s. "+
		"The positives and negatives of a job without a target may be lists of strings, written as in JSON", l.name, remedy.Set("data.format", "tagged"))
}

// withItems returns a list that begins with the model input f. If f holds lists of hard negatives, the result has one
// more input for each further position in those lists.
func withItems(f shard.Feature, fit shard.Fit) []shard.Feature {
	all := []shard.Feature{f}
	i := slices.IndexFunc(fit.Columns, func(c shard.Column) bool {
		return c.Type == core.ColText && len(c.Shape) == 1 && c.Name == f.Columns[0]
	})
	for name := f.Name; i >= 0 && len(all) < min(fit.Columns[i].Shape[0], 64); {
		f.Name = fmt.Sprintf("%s#%d", name, len(all)+1) // Fit.TokenizerOf parses names of this form.
		all = append(all, f)
	}
	return all
}

// numberItems assigns each hard-negative input the position in the list from which it reads its text.
func (c *RowEncoder) numberItems() {
	items := map[int]int{} // list position, keyed by the index of the output buffer
	for i := range c.Inputs {
		if col := &c.Inputs[i]; c.Opts.isNegative(col.Name) {
			col.item = 1
			if i > 0 && c.Inputs[i-1].Name == col.Name {
				col.item += c.Inputs[i-1].item
			}
			items[col.plane] = col.item
		}
	}
	for _, t := range c.pretrained {
		t.columns[0].item = items[t.columns[0].plane]
	}
}

// textOf returns the column's text in the current row. If the field is a list of hard negatives, it returns the list
// item that this column reads (col.item), or "" if the list is too short. The items must be requested in order, because
// the list is parsed when the first one is requested.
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

// encodeNegative encodes one text from a list of hard negatives, namely the item that the given column reads. If the
// column has a pretrained tokenizer, it only counts and validates the text, and encodePretrained does the encoding.
func (c *RowEncoder) encodeNegative(col *csvColumn) error {
	text := strings.TrimSpace(c.textOf(col))
	if col.item == 1 && text == "" {
		col.Missing++
	} else if col.item == 1 {
		col.Present, col.longest = col.Present+1, max(col.longest, len(c.negatives))
	}
	c.Planes[col.plane] = c.Planes[col.plane][:0]
	if text != "" && col.Encoder != nil {
		c.encodeText(col, text)
	}
	return c.Rows.CheckText(col.Name, text)
}

// noteList warns if a field of a text column contains a list, which would be read as one text including its brackets
// and quotes.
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

// hasPlainItems reports whether a JSON list is not empty and its first item is not an object. Lists of objects need no
// warning, because they are deliberately read as text.
func hasPlainItems(list string) bool {
	items := strings.TrimLeft(list, "[ \t\r\n")
	return !strings.HasPrefix(items, "{") && !strings.HasPrefix(items, "]")
}

func (w *warner) warnLists() {
	for _, name := range w.listColumns {
		w.warn("columns."+name, "some fields of column %q hold a list instead of a text. Each list is read as one text, with its brackets "+
			"and quotes. Write one text per field", name)
	}
	for _, col := range w.Inputs {
		if used := append(slices.Clip(col.Shape), 1)[0]; w.training && col.longest > used {
			w.warn("columns."+col.Name, "column %q has up to %d negative examples per row, but only the first %d are used; raise "+
				"data.max_negatives to use more", col.Name, col.longest, used)
		}
	}
}
