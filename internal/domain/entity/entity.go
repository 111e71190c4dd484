// Package entity finds the entities in a sequence of tags such as B-PER I-PER O, as seqeval does in its
// default mode, which is that of conlleval.
//
// One rule serves IOB1, IOB2, IOE and IOBES, and tags that are valid in none of them: a word continues
// the entity of the word before it if that has the prefix B or I, its own is I or E, and both have the
// same type. The prefixes L and U of BILOU, which that mode of seqeval lacks, count as E and S.
package entity

import "strings"

// Tag is a parsed tag. The zero Tag is O, a word outside all entities.
type Tag struct {
	prefix byte
	// Type is that of the entity; "_" if the tag is a prefix alone.
	Type string
}

// Parse parses the names of all tags. It returns nil unless they mark entities, as parts of speech do not.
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

// Span is an entity of the words from Start to End, exclusive.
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

// Counter counts the entities of sentences word by word, without memory. An entity is correct if it is
// predicted with its type, its first word and its last.
type Counter struct {
	Actual, Predicted, Correct int

	actual, predicted Tag  // of the last word
	agree             bool // it is in two entities of one type that began together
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
