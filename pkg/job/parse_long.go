package job

import (
	"bytes"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Programs can generate models with many thousands of layers, which the YAML library would take too long to parse. When
// a job file exceeds the normal size limits, the code in this file parses the field "model" in linear time, and the
// library parses the rest. This parser supports only the forms that Spec.Canonical and JSON encoders write:
//
//	model: [{"dense": 10}, "relu"]
//	model:
//	  - {dense: {units: 10, name: "a b"}}
//	  - dense: 10

// maxLongBytes is the maximum size of a job file with a long list of layers. The size is limited because coordinators
// keep the file in their replicated state.
const maxLongBytes = 4 << 20

var (
	modelList = regexp.MustCompile(`(?m)^model:( +\[| *\n *- )`)
	listItem  = regexp.MustCompile(`^\n *- `)
)

// parseJob parses a whole job file. If the file exceeds the normal size limits, its list of layers is parsed separately
// by a faster parser.
func parseJob(text []byte, ps *problems) *node {
	var at []int
	if len(text) > maxBytes || bytes.Count(text, []byte("\n")) > maxLines {
		at = modelList.FindIndex(text)
	}
	p := &yamlParser{problems: ps}
	switch {
	case at == nil:
		return p.parse(text)
	case len(text) > maxLongBytes:
		return p.refuse(wholeFile(), "the job file has %d bytes, but the limit is %d, even with a long list of layers", len(text), maxLongBytes)
	case !p.isText(text):
		return nil
	}
	// Read the list of layers with the fast parser.
	before := text[:at[0]+len("model:")]
	p.cutAt = 1 + bytes.Count(before, []byte("\n"))
	r := &flowReader{rest: string(text[len(before):]), at: place{line: p.cutAt, column: 1 + len("model:")}}
	list := r.layers()
	if list == nil {
		return p.refuse(r.at, "in a file of more than %d bytes or %d lines, each layer needs one line in flow style, "+
			`with text in double quotes and without comments: - {dense: {units: 10, name: "a b"}}`, maxBytes, maxLines)
	}
	// Only the number of layers may exceed the normal limit. A single huge string, such as the config of a pretrained
	// model, must not bloat the coordinators' replicated state.
	if r.longest > maxBytes {
		return p.refuse(wholeFile(), "a string in the list of layers has %d bytes, but the limit is %d", r.longest, maxBytes)
	}
	// Let the YAML library parse the file with an empty list in place of the layers, and then put the layers back.
	p.cut = r.at.line - p.cutAt
	root := p.parse([]byte(string(before) + " []" + r.rest))
	if model := root.field("model"); model != nil && model.at.line == p.cutAt {
		*model = *list
	} else if root != nil {
		return p.refuse(list.at, "only the list of layers in the field model may be this long; otherwise a job file can have at most %d bytes and %d lines", maxBytes, maxLines)
	}
	return root
}

// checkStoredSize records an error if the job's canonical YAML exceeds maxLongBytes. Workers receive the canonical text
// and model files store it, so it must be small enough to be parsed again. It needs its own check because it can be
// longer than the original file.
func checkStoredSize(root *node, size int, ps *problems) {
	if size <= maxBytes {
		return
	}
	if n := len(render(root)); n > maxLongBytes {
		ps.add(wholeFile(), "the job is too large: it has %d bytes after lockstep has reformatted it, but the limit is %d. "+
			"Shorten its list of layers", n, maxLongBytes)
	}
}

// flowReader parses YAML flow-style values that fit on one line. Its methods fail on any other syntax.
type flowReader struct {
	rest    string
	at      place
	longest int // length in bytes of the longest quoted string so far
}

// layers parses the list that follows "model:", up to the end of the list's last line.
func (r *flowReader) layers() *node {
	r.take("")
	if strings.HasPrefix(r.rest, "[") {
		return r.endLine(r.value(1))
	}
	dash := listItem.FindString(r.rest)
	list := &node{kind: listKind, at: place{line: r.at.line + 1, column: len(dash) - 2}}
	for strings.HasPrefix(r.rest, dash) {
		r.rest, r.at = r.rest[len(dash):], place{line: r.at.line + 1, column: len(dash)}
		start := *r
		item := r.endLine(r.value(2))
		if item == nil && strings.HasPrefix(r.rest, ":") {
			*r = start
			item = (&node{kind: mappingKind, at: r.at})
			if !r.entry(item, 2, map[string]bool{}) {
				return nil
			}
		}
		if r.endLine(item) == nil {
			return nil
		}
		list.items = append(list.items, item)
	}
	if next := strings.TrimLeft(r.rest, "\n "); strings.HasPrefix(next, "-") || strings.HasPrefix(r.rest, "\n  ") && next != "" {
		r.at = place{line: r.at.line + 1, column: 1}
		return nil
	}
	return list
}

// endLine returns n if only spaces remain on the current line, and nil otherwise.
func (r *flowReader) endLine(n *node) *node {
	r.take("")
	if r.rest != "" && r.rest[0] != '\n' {
		return nil
	}
	return n
}

// take skips spaces, and then consumes the given punctuation if it comes next. It reports whether the punctuation was
// found.
func (r *flowReader) take(sign string) bool {
	r.skip(len(r.rest) - len(strings.TrimLeft(r.rest, " ")))
	if !strings.HasPrefix(r.rest, sign) {
		return false
	}
	r.skip(len(sign))
	return true
}

func (r *flowReader) skip(n int) {
	r.rest, r.at.column = r.rest[n:], r.at.column+utf8.RuneCountInString(r.rest[:n])
}

func (r *flowReader) value(depth int) *node {
	r.take("")
	n, ok := &node{at: r.at}, false
	switch {
	case depth > maxDepth:
	case r.take("["):
		n.kind, ok = listKind, r.elements("]", func() bool {
			n.items = append(n.items, r.value(depth+1))
			return n.items[len(n.items)-1] != nil
		})
	case r.take("{"):
		seen := map[string]bool{}
		n.kind, ok = mappingKind, r.elements("}", func() bool { return r.entry(n, depth, seen) })
	case r.take(`"`):
		before := len(r.rest)
		n.value, ok = r.quoted()
		r.longest = max(r.longest, before-len(r.rest))
	default:
		word := r.word()
		n, ok = plainScalar(n.at, word), word != ""
	}
	if !ok {
		return nil
	}
	return n
}

// elements parses a comma-separated sequence up to the given closing delimiter, and calls the callback to read each
// element. It reports whether the whole sequence was valid.
func (r *flowReader) elements(end string, read func() bool) bool {
	for first := true; !r.take(end); first = false {
		if !first && !r.take(",") || !read() {
			return false
		}
	}
	return true
}

// entry parses one "key: value" pair and appends it to the mapping m. It returns false for a syntax error or a
// duplicate key.
func (r *flowReader) entry(m *node, depth int, seen map[string]bool) bool {
	r.take("")
	e, ok := entry{at: r.at}, false
	if r.take(`"`) {
		e.key, ok = r.quoted()
		ok = ok && r.take(":")
	} else {
		e.key = r.word()
		ok = e.key != "" && r.take(": ")
	}
	if !ok || seen[e.key] {
		return false
	}
	e.value = r.value(depth + 1)
	m.entries, seen[e.key] = append(m.entries, e), true
	return e.value != nil
}

// word consumes and returns an unquoted scalar. It returns "" if the input does not start with one.
func (r *flowReader) word() string {
	word := r.rest[:len(r.rest)-len(strings.TrimLeftFunc(r.rest, func(c rune) bool {
		return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9' || strings.ContainsRune("_/.+-", c)
	}))]
	if word == "-" {
		return ""
	}
	r.skip(len(word))
	return word
}

// quoted parses a double-quoted string whose opening quote has already been consumed. It decodes escape sequences by
// Go's rules, but rejects octal escapes, which YAML does not have.
func (r *flowReader) quoted() (string, bool) {
	var text strings.Builder
	for !strings.HasPrefix(r.rest, `"`) {
		c, _, rest, err := strconv.UnquoteChar(r.rest, '"')
		if err != nil || r.rest[0] == '\n' || r.rest[0] == '\\' && r.rest[1] >= '0' && r.rest[1] <= '7' {
			return "", false
		}
		text.WriteRune(c)
		r.skip(len(r.rest) - len(rest))
	}
	r.skip(1)
	return text.String(), true
}
