package tagged

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/internal/domain/entity"
)

// A CoNLL file has one word per line, with the word's annotations in further columns, and an empty line after each
// sentence. Columns are separated by tabs or, if a line has no tabs, by spaces. If the first column numbers the words,
// the words are in the second column. A numbered file with ten columns is CoNLL-U.

// conllu lists the column names of the CoNLL-U format, in order.
const conllu = "id form lemma upos xpos feats head deprel deps misc"

// conllLine is one line of a CoNLL sentence, split into columns.
type conllLine struct {
	number int
	fields []string
}

// conllLayout describes the columns of a CoNLL file: their count, the indexes of the word and tag columns, and whether
// the first column numbers the words.
type conllLayout struct {
	columns, words, tags int
	numbered             bool
}

// splitLine splits a line into its columns. It returns no columns for a blank line, which ends a sentence.
func splitLine(line string) []string {
	line = strings.TrimRight(line, " \t")
	if !strings.Contains(line, "\t") {
		return strings.FieldsFunc(line, func(r rune) bool { return r == ' ' })
	}
	fields := strings.Split(line, "\t")
	for i := range fields {
		fields[i] = strings.Trim(fields[i], " ")
	}
	return fields
}

// isComment reports whether a line at the beginning of a sentence is a comment. A line that starts with # may also be a
// word, such as a hashtag. columns is the file's number of columns, or 0 if that is not known yet.
func isComment(line string, columns int) bool {
	if !strings.HasPrefix(line, "#") || strings.Contains(strings.TrimRight(line, "\t"), "\t") {
		return false
	}
	return strings.Contains(line, " = ") || columns > 0 && len(splitLine(line)) != columns
}

// eachBlock calls f with the lines of each sentence. It leaves out comments and -DOCSTART- lines.
func eachBlock(src *datafile.File, text io.Reader, f func([]conllLine) error) error {
	var block []conllLine
	// leading holds the first lines of the current sentence if they begin with #, and so may be comments.
	var leading []string
	columns, tabs := 0, false
	end := func() error {
		lines := block
		for i := len(leading) - 1; i >= 0; i-- {
			if isComment(leading[i], columns) || tabs && !strings.Contains(leading[i], "\t") || columns == 0 && strings.HasPrefix(leading[i], "# ") {
				lines = slices.Delete(lines, i, i+1)
			}
		}
		block, leading = nil, nil
		if len(lines) == 0 {
			return nil
		}
		return f(lines)
	}
	err := eachLine(src, text, func(line string, number int) error {
		fields := splitLine(line)
		switch {
		case len(fields) == 0 || fields[0] == "-DOCSTART-":
			return end()
		case line[0] == '#' && len(block) == len(leading):
			leading = append(leading, line)
		case columns == 0:
			columns, tabs = len(fields), strings.Contains(strings.TrimRight(line, " \t"), "\t")
		}
		block = append(block, conllLine{number, fields})
		return nil
	})
	if err != nil {
		return err
	}
	return end()
}

// readCoNLL calls f with the sentences of a file.
func (o *Tagged) readCoNLL(src *datafile.File, text io.Reader, labelled bool, f func(*row) error) error {
	var l conllLayout
	return eachBlock(src, text, func(lines []conllLine) (err error) {
		if l.columns == 0 {
			if l, err = o.layOut(lines, labelled); err != nil {
				return src.LineErrorf(lines[0].number, "%v", err)
			}
		}
		r := &row{src: src, line: lines[0].number, sentence: sentence{Words: []string{}}}
		for _, line := range lines {
			switch id := line.fields[0]; {
			case len(line.fields) != l.columns:
				r.err = src.LineErrorf(line.number, "%q has %s, but the first word has %d; a CoNLL file has one word per line, and an empty line after each sentence",
					wording.Clip(strings.Join(line.fields, " ")), wording.Plural(len(line.fields), "column"), l.columns)
				return f(r)
			// Skip CoNLL-U lines with an ID such as 1-2 or 1.1. They stand for a contraction of the following words, or
			// for an omitted word.
			case l.numbered && strings.ContainsAny(id, "-."):
			case labelled:
				r.Words, r.Tags = append(r.Words, line.fields[l.words]), append(r.Tags, line.fields[l.tags])
			default:
				r.Words = append(r.Words, line.fields[l.words])
			}
		}
		return f(r)
	})
}

// layOut determines the file's column layout from its first sentence.
func (o *Tagged) layOut(first []conllLine, labelled bool) (l conllLayout, err error) {
	l = conllLayout{columns: len(first[0].fields), tags: len(first[0].fields) - 1}
	l.numbered = l.columns > 2 && (len(first) > 1 || l.columns == 10) && isNumbered(first)
	names := map[string]int{}
	switch {
	case l.numbered && l.columns == 10:
		l.words, l.tags = 1, 3
		for i, name := range strings.Fields(conllu) {
			names[name] = i
		}
		names["pos"] = l.tags
	case l.numbered:
		l.words = 1
	case l.columns == 3 || l.columns == 4: // These are the layouts of CoNLL-2000 and CoNLL-2003.
		names["pos"], names["chunk"] = 1, 2
	}
	// In Universal NER files, for example, the last column holds only "-".
	if l.numbered && l.columns != 10 && labelled && o.Target == "" && first[0].fields[l.tags] == "-" {
		return l, fmt.Errorf(`the file has %d columns, but the last one has no tags; give the number of the tag column, as in %s`, l.columns, remedy.Set("data.target", "3"))
	}
	l.words, err = l.find(o.Words, "words", l.words, names, wordColumns())
	if err != nil || !labelled {
		return l, err
	}
	l.tags, err = l.find(o.Target, "target", l.tags, names, append(tagColumns(), "ner", "tag", "label"))
	if err == nil && l.tags == l.words {
		err = fmt.Errorf("there is no tag column next to the word %q; each line of a CoNLL file has a word and its tag, separated by a tab or a space", wording.Clip(first[0].fields[l.words]))
	}
	return l, err
}

// isNumbered reports whether the first column counts the words of a sentence from 1.
func isNumbered(lines []conllLine) bool {
	n := 0
	for _, line := range lines {
		if id := line.fields[0]; id == strconv.Itoa(n+1) {
			n++
		} else if !strings.ContainsAny(id, "-.") || strings.Trim(id, "0123456789-.") != "" {
			return false
		}
	}
	return n > 0
}

// find returns the index of the column that the job field data.words or data.target selects. The field's value is the
// first argument. It is either a column name from the given map or a 1-based column number. If it is empty or one of
// usualNames, find returns the given default column.
func (l conllLayout) find(name, field string, usual int, names map[string]int, usualNames []string) (int, error) {
	name = unicode15.ToLower(name)
	if at, ok := names[strings.TrimSuffix(name, "_tags")]; ok {
		return at, nil
	}
	if n, err := strconv.Atoi(name); err == nil && 1 <= n && n <= l.columns {
		return n - 1, nil
	}
	if name == "" || slices.Contains(usualNames, name) {
		return usual, nil
	}
	return 0, fmt.Errorf(`the file has no column %q; set data.%s to a number from "1" to "%d"`, name, field, l.columns)
}

// looksLikeCoNLL reports whether a file appears to be CoNLL, given its first bytes. Its lines must have several
// columns, the last of which holds entity tags such as B-PER.
func looksLikeCoNLL(head []byte) bool {
	text := string(head)
	text = text[:strings.LastIndexAny(text, "\r\n")+1] // Drop the last line, which may be cut off.
	var tags []string
	err := eachBlock(&datafile.File{}, strings.NewReader(strings.ToValidUTF8(text, "?")), func(lines []conllLine) error {
		for _, line := range lines {
			if len(line.fields) < 2 {
				return io.EOF
			}
			tags = append(tags, line.fields[len(line.fields)-1])
		}
		return nil
	})
	return err == nil && slices.Contains(tags, "O") && entity.Parse(append(tags, "B")) != nil
}
