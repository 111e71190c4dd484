package job

import (
	"fmt"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/jobtext"
)

// render formats a parsed job file as YAML text, such that parsing the text gives the same tree again. Top-level fields
// keep their order and get one line each. A top-level list gets one line per element, and everything deeper is written
// in flow style.
func render(root *node) []byte {
	var b strings.Builder
	for _, e := range root.entries {
		b.WriteString(formatScalarKey(e.key) + ":")
		if e.value.kind == listKind && len(e.value.items) > 0 {
			for _, item := range e.value.items {
				b.WriteString("\n  - ")
				flow(&b, item)
			}
		} else {
			b.WriteByte(' ')
			flow(&b, e.value)
		}
		b.WriteByte('\n')
	}
	return []byte(b.String())
}

func flow(b *strings.Builder, n *node) {
	switch n.kind {
	case scalarKind:
		b.WriteString(formatScalar(n.value))
	case listKind:
		b.WriteByte('[')
		for i, item := range n.items {
			if i > 0 {
				b.WriteString(", ")
			}
			flow(b, item)
		}
		b.WriteByte(']')
	case mappingKind:
		b.WriteByte('{')
		for i, e := range n.entries {
			if i > 0 {
				b.WriteString(", ")
			}
			b.WriteString(formatScalarKey(e.key) + ": ")
			flow(b, e.value)
		}
		b.WriteByte('}')
	}
}

// formatScalarKey formats a mapping key, and quotes it if necessary. Unlike a value, a key is always read as a string,
// so a key that looks like a number needs no quotes.
func formatScalarKey(key string) string {
	if plainForm.MatchString(key) {
		return key
	}
	return quote(key)
}

// quote returns s as a double-quoted YAML string, with special characters escaped.
func quote(s string) string {
	var b strings.Builder
	b.WriteByte('"')
	for _, r := range s {
		switch {
		case r == '"' || r == '\\':
			b.WriteByte('\\')
			b.WriteRune(r)
		case r == '\n':
			b.WriteString(`\n`)
		case r == '\t':
			b.WriteString(`\t`)
		case r < ' ' || r == 0x7f || r >= 0x80 && r < 0xa0:
			fmt.Fprintf(&b, `\x%02x`, r)
		default:
			b.WriteRune(r)
		}
	}
	b.WriteByte('"')
	return b.String()
}

// commentColumn is the width to which lines are padded, to align trailing comments.
const commentColumn = 32

// Commented returns the job as YAML for people to edit, with the data section in block style. The comments map is keyed
// by field path, such as "data.columns.age". The comment of a top-level field goes on the line above the field. The
// comment of a nested field goes at the end of its line.
func (s *Spec) Commented(comments map[string]string) []byte {
	var b strings.Builder
	for _, e := range s.source.root.entries {
		if comment := comments[e.key]; comment != "" {
			fmt.Fprintf(&b, "\n# %s\n", strings.ReplaceAll(comment, "\n", "\n# "))
		}
		if e.key == "data" {
			b.WriteString("data:\n")
			block(&b, e.value, "data", "  ", comments)
		} else {
			b.Write(render(&node{entries: []entry{e}}))
		}
	}
	return jobtext.Portable([]byte(strings.TrimLeft(b.String(), "\n")))
}

// block writes a mapping in YAML block style, with one field per line.
func block(b *strings.Builder, n *node, path, indent string, comments map[string]string) {
	for _, e := range n.entries {
		var line strings.Builder
		line.WriteString(indent + formatScalarKey(e.key) + ":")
		path := path + "." + e.key
		nested := (path == "data.columns" || path == "data.inputs") && len(e.value.entries) > 0
		if !nested {
			line.WriteByte(' ')
			flow(&line, e.value)
		}
		if comment := strings.Join(strings.Fields(comments[path]), " "); comment != "" {
			fmt.Fprintf(b, "%-*s # %s\n", commentColumn, line.String(), comment)
		} else {
			fmt.Fprintln(b, line.String())
		}
		if nested {
			block(b, e.value, path, indent+"  ", comments)
		}
	}
}
