package job

import (
	"bytes"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Programs write models of many thousand layers, which the YAML library would take too long to read. In a
// file beyond its bounds, this file reads the field model in linear time, and the library the rest. It knows
// only the forms that Canonical and JSON encoders write:
//
//	model: [{"dense": 10}, "relu"]
//	model:
//	  - {dense: {units: 10, name: "a b"}}
//	  - dense: 10

// maxLongBytes bounds such a file. Coordinators keep it in their replicated state.
const maxLongBytes = 4 << 20

var (
	modelList = regexp.MustCompile(`(?m)^model:( +\[| *\n *- )`)
	listItem  = regexp.MustCompile(`^\n *- `)
)

// parseJob is parse for a whole job file.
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
		return p.refuse(wholeFile(), "the file has %d bytes; a job file with a long list of layers has at most %d", len(text), maxLongBytes)
	case !p.isText(text):
		return nil
	}
	before := text[:at[0]+len("model:")]
	p.cutAt = 1 + bytes.Count(before, []byte("\n"))
	r := &flowReader{rest: string(text[len(before):]), at: place{line: p.cutAt, column: 1 + len("model:")}}
	list := r.layers()
	if list == nil {
		return p.refuse(r.at, "in a file of more than %d bytes or %d lines, each layer needs one line in flow style, "+
			`with text in double quotes and without comments: - {dense: {units: 10, name: "a b"}}`, maxBytes, maxLines)
	}
	if r.longest > maxBytes { // as the config of a pretrained model, which must not grow the replicated state
		return p.refuse(wholeFile(), "a text of the model has %d bytes; apart from its list of layers, a job file has at most %d", r.longest, maxBytes)
	}
	p.cut = r.at.line - p.cutAt
	root := p.parse([]byte(string(before) + " []" + r.rest))
	if model := root.field("model"); model != nil && model.at.line == p.cutAt {
		*model = *list
	} else if root != nil {
		return p.refuse(list.at, "this list is not the field model, so the file can have at most %d bytes and %d lines", maxBytes, maxLines)
	}
	return root
}

// checkStoredSize reports a long job that workers and model files could not read again, because its canonical form is longer.
func checkStoredSize(root *node, size int, ps *problems) {
	if size <= maxBytes {
		return
	}
	if n := len(render(root)); n > maxLongBytes {
		ps.add(wholeFile(), "the job takes %d bytes as it is stored, with blanks behind commas; a job with a long list of layers has at most %d", n, maxLongBytes)
	}
}

// flowReader reads values in flow style that end in their line. Its methods return nil at anything else.
type flowReader struct {
	rest    string
	at      place
	longest int // the bytes of the longest text so far
}

// layers reads the list behind "model:", up to the end of its last line.
func (r *flowReader) layers() *node {
	if r.take(""); strings.HasPrefix(r.rest, "[") {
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
			if item = (&node{kind: mappingKind, at: r.at}); !r.entry(item, 2, map[string]bool{}) {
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

// endLine returns n if nothing follows in the line.
func (r *flowReader) endLine(n *node) *node {
	if r.take(""); r.rest != "" && r.rest[0] != '\n' {
		return nil
	}
	return n
}

// take skips blanks, and then a sign if it follows.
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

// elements reads elements with commas between them, up to a closing sign.
func (r *flowReader) elements(end string, read func() bool) bool {
	for first := true; !r.take(end); first = false {
		if !first && !r.take(",") || !read() {
			return false
		}
	}
	return true
}

// entry adds "key: value" to a mapping.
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

// word reads a plain scalar, or returns "".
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

// quoted reads the rest of a text in double quotes. Go has the escapes of YAML, except for its octal ones.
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
