// Package entity finds the named entities in a sequence of tags such as B-PER I-PER O. It matches the default mode of
// seqeval, which follows conlleval.
//
// One rule covers IOB1, IOB2, IOE and IOBES, as well as sequences that are valid in none of them. A word continues the
// previous word's entity if the previous prefix is B or I, its own prefix is I or E, and both tags have the same type.
// The BILOU prefixes L and U, which seqeval's default mode lacks, are treated as E and S.
package entity

import "strings"

// Tag is a parsed tag. The zero Tag is O, a word outside all entities.
type Tag struct {
	prefix byte
	// Type is the entity type, such as PER. It is "_" if the tag consists only of a prefix.
	Type string
}

// Parse parses the names of a tag set. It returns nil if the tags do not mark entities, for example if they are
// part-of-speech tags.
func Parse(names []string) []Tag {
	tags, marks := make([]Tag, len(names)), false
	for i, name := range names {
		switch {
		case name == "O":
			continue
		case name == "" || !strings.Contains("BIESLU", name[:1]) || len(name) > 1 && (name[1] != '-' || len(name) == 2):
			return nil
		case len(name) == 1:
			name += "-_"
		}
		tags[i], marks = Tag{name[0], name[2:]}, true
	}
	if !marks {
		return nil
	}
	return tags
}

// Continues reports whether a word with the tag t belongs to the same entity as the word before it.
func (t Tag) Continues(before Tag) bool {
	return (before.prefix == 'B' || before.prefix == 'I') && (t.prefix == 'I' || t.prefix == 'E' || t.prefix == 'L') && t.Type == before.Type
}

// Span is an entity that covers the words from index Start up to, but not including, End.
type Span struct {
	Type       string
	Start, End int
}

// Spans returns the entities of a sentence.
func Spans(sentence []Tag) (spans []Span) {
	var before Tag
	for i, t := range sentence {
		if t.Continues(before) {
			spans[len(spans)-1].End++
		} else if t != (Tag{}) {
			spans = append(spans, Span{t.Type, i, i + 1})
		}
		before = t
	}
	return spans
}

// Counter counts the true, the predicted and the correctly predicted named entities, word by word and in constant
// memory. A predicted entity is correct if its type, first word and last word all match a true entity.
type Counter struct {
	Actual, Predicted, Correct int

	actual, predicted Tag  // the tags of the previous word
	agree             bool // whether the true and the predicted entity at the previous word have the same type and start
}

// Add adds the next word.
func (c *Counter) Add(actual, predicted Tag) {
	goesOn, predictedOn := actual.Continues(c.actual), predicted.Continues(c.predicted)
	if c.agree && !goesOn && !predictedOn {
		c.Correct++
	}
	begins, predictedBegins := !goesOn && actual != Tag{}, !predictedOn && predicted != Tag{}
	if begins {
		c.Actual++
	}
	if predictedBegins {
		c.Predicted++
	}
	c.agree = c.agree && goesOn && predictedOn || begins && predictedBegins && actual.Type == predicted.Type
	c.actual, c.predicted = actual, predicted
}

// End ends a sentence.
func (c *Counter) End() { c.Add(Tag{}, Tag{}) }
