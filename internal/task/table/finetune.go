package table

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/profile"
	"github.com/lockstep-ml/lockstep/internal/engine/objective"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

const (
	// A column whose values repeat still counts as text if they have at least sentenceWords words on average. The
	// queries in query-document pairs are an example.
	sentenceWords = 4
	// A column of shorter phrases may hold queries if it has at least minQueries different values, with at least
	// phraseWords words on average. An ordinary category has fewer values.
	minQueries, phraseWords = 20, 1.5
	// fusionWidth is the width of the layer that combines a fine-tuned encoder with other inputs.
	fusionWidth = 256
)

// finetunesTexts reports whether the job fine-tunes its text encoder and does not specify data.inputs.
func (a *auto) finetunesTexts() bool {
	return a.Auto.Finetune != "" && a.Auto.Finetune == a.Auto.TextEncoder && !a.Has("data.inputs")
}

// findTexts finds more text columns for a text encoder that is fine-tuned. It reconsiders columns of words that were
// inferred to be categories or identifiers. Such a column becomes text if it contains sentences, or if it is the only
// usable input.
func (a *auto) findTexts() {
	if !a.finetunesTexts() {
		return
	}
	given := a.Data.Options.(*dataset.CSV)
	var candidates []*profile.Column
	others := 0
	for i := range a.Table.Columns {
		switch c := &a.Table.Columns[i]; {
		case c.Task != "":
		case (c.Type == profile.Category || c.Type == profile.Ignore) && c.Name != "" && given.Columns[c.Name] == "" &&
			c.Distinct > 1 && meanWords(c) >= 0.5:
			candidates = append(candidates, c)
		case c.Type != profile.Ignore:
			others++
		}
	}
	for _, c := range candidates {
		if meanWords(c) >= sentenceWords || len(candidates)+others == 1 {
			a.readAsText(c)
		}
	}
	a.findQueries()
}

// queryName matches the usual names of a column of queries.
var queryName = regexp.MustCompile(`(?i)^(q|.*quer(y|ies)([ _-]?(text|string))?|questions?|search([ _-]?(terms?|phrase|text))?)$`)

// findQueries finds the queries of query-document pairs that findTexts has missed. Queries repeat and may be short, so
// they look like categories. They are also ignored by default if they group the rows for the split.
//
// A column holds queries if its name says so, if it has sentences, or if it has phrases that complete a pair of texts.
// Names of people and places do not count as sentences or phrases, so a split by author does not reveal the author.
func (a *auto) findQueries() {
	types, _ := a.Value("data.columns").(object) // In contrast to the decoded options, this has only the user's types.
	var phrases []*profile.Column
	texts := 0
	for i := range a.Table.Columns {
		c := &a.Table.Columns[i]
		isOpen := c.Task == "" && c.Name != "" && types[c.Name] == nil && (c.Type == profile.Category || c.Type == profile.Ignore)
		switch words := meanWords(c); {
		case !isOpen || c.Distinct < 2:
		case queryName.MatchString(c.Name) && words >= 0.5, words >= sentenceWords && !hasProperNames(c):
			a.readAsText(c)
		case words >= phraseWords && c.Distinct >= minQueries && !hasProperNames(c):
			phrases = append(phrases, c)
		}
		if c.Type == profile.Text {
			texts++
		}
	}

	if texts+len(phrases) == 2 {
		for _, c := range phrases {
			a.readAsText(c)
		}
	}
}

// readAsText gives a column the type text, so that the encoder reads it.
func (a *auto) readAsText(c *profile.Column) {
	if c.Type == profile.Ignore { // Remove the column's warnings, which state that it is ignored.
		a.Table.Warnings = slices.DeleteFunc(a.Table.Warnings, func(w profile.Warning) bool { return w.Column == c.Name })
	}
	c.Type, c.Reason, c.HighCardinality = profile.Text, "words, for the encoder", false
	c.Words, c.LeadingWords = meanWords(c), meanWords(c)
}

// hasProperNames reports whether most of a column's sample values end in a capitalized word, as "Ada Lovelace" does.
func hasProperNames(c *profile.Column) bool {
	names := 0
	for _, e := range c.Examples {
		last := e.Value[strings.LastIndex(e.Value, " ")+1:]
		if unicode15.ToLower(last) != last {
			names++
		}
	}
	return 2*names > len(c.Examples)
}

// meanWords returns the mean number of words in a column's sample values. Codes that contain digits do not count as
// words.
func meanWords(c *profile.Column) float64 {
	words := 0
	for _, e := range c.Examples {
		for word := range strings.FieldsSeq(e.Value) {
			if strings.ContainsFunc(word, unicode15.IsLetter) && !strings.ContainsFunc(word, unicode15.IsDigit) {
				words++
			}
		}
	}
	return float64(words) / float64(max(len(c.Examples), 1))
}

// paired merges the inputs of two text columns into one pair, if the table has exactly two and the text encoder is
// fine-tuned. The encoder can then attend across both texts.
func (a *auto) paired(inputs map[string][]string) map[string][]string {
	if !a.finetunesTexts() {
		return inputs
	}
	texts := slices.DeleteFunc(slices.Sorted(maps.Keys(inputs)), func(name string) bool { return a.Table.Column(inputs[name][0]).Type != profile.Text })
	if len(texts) == 2 {
		inputs[texts[0]] = append(inputs[texts[0]], inputs[texts[1]]...)
		delete(inputs, texts[1])
	}
	return inputs
}

// nothingToFinetune returns the error for a table that has no column of the type that the fine-tuned model reads.
func (a *auto) nothingToFinetune(kind string) error {
	other := map[string]string{profile.Text: "images, such as hf://timm/resnet18.a1_in1k", profile.Image: "texts, such as hf://sentence-transformers/all-MiniLM-L6-v2"}[kind]
	advice := "remove --model to train the default model of a table"
	if slices.ContainsFunc(a.Table.Columns, func(c profile.Column) bool { return c.Type == profile.Text || c.Type == profile.Image }) {
		advice = "name a model for " + other
	}
	return nn.Error{Path: "model", Msg: fmt.Sprintf("%s reads %ss, but the table has no %s column; %s, or use %s",
		a.Auto.Finetune, kind, kind, advice, remedy.Column("NAME", kind))}
}

// finetuned returns the layers for a job that fine-tunes its encoder. With one input and one target, the model is the
// encoder with its usual head, which the transformers library can load. Training uses the defaults for pretrained
// models.
func (n *tableNet) finetuned(inputs map[string][]string, targets []profile.Column) list {
	if len(inputs) == 1 && n.hasOneHead(targets) {
		if _, metrics := autoObjective(targets[0].Task, objective.BaseLoss(n.Net.Loss)); len(metrics) > 0 {
			n.Set("metrics", append(metrics, n.rankMetrics(targets)...))
		}
		n.add("pretrained", object{"model": n.Auto.Finetune, "from": slices.Collect(maps.Keys(inputs))[0]})
		return n.layers
	}
	n.addInputs(inputs)
	if len(inputs) > 1 {
		n.layers = append(n.layers, object{"dense": fusionWidth}, "relu")
	}
	n.addHeads("dense", targets)
	return n.layers
}
