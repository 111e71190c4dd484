package job

import (
	"bytes"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/lexer"
	"github.com/goccy/go-yaml/parser"
	"github.com/goccy/go-yaml/token"

	"github.com/lockstep-ml/lockstep/internal/format/yamltext"
)

// Job files that exceed these limits are rejected before parsing, because the YAML parser's running time is quadratic
// in the nesting depth and in the number of lines. A long list of layers does not count toward the size limits, because
// parseJob reads it with a separate parser.
const (
	maxBytes = 128 << 10
	maxLines = 4000
	maxDepth = 32
)

// CheckSyntax checks that text is valid YAML, stays within the size and depth limits of a job file, and uses no
// aliases. It returns Problems otherwise. Text that passes is cheap in time and memory for any YAML parser to read.
func CheckSyntax(file string, text []byte) error {
	text = yamltext.Clean(text)
	ps := newProblems(file, text)
	parse(text, "", ps)
	return ps.err()
}

// parse parses one YAML document into a tree. On failure it adds the error to the problem list ps and returns nil.
//
// If the text is the value of a "path=value" override, the caller passes the whole override as the second argument, for
// use in error messages. That argument is empty if the text is the job file.
func parse(text []byte, set string, ps *problems) *node {
	return (&yamlParser{set: set, problems: ps}).parse(text)
}

func (p *yamlParser) parse(text []byte) *node {
	ps, set := p.problems, p.set
	if len(text) > maxBytes {
		ps.add(place{line: 1, column: 1, set: set, whole: true}, "the job file has %d bytes, but the limit is %d; check that this is the right file", len(text), maxBytes)
		return nil
	}
	if lines := bytes.Count(text, []byte("\n")); lines > maxLines {
		ps.add(place{line: 1, column: 1, set: set, whole: true}, "the job file has %d lines, but the limit is %d; check that this is the right file", lines, maxLines)
		return nil
	}
	if !p.isText(text) {
		return nil
	}
	return p.document(text)
}

// isText reports whether text is valid UTF-8 without forbidden control characters. If it is not, isText records an
// error at the first invalid character.
func (p *yamlParser) isText(text []byte) bool {
	at, ok := p.invalidText(text)
	if !ok {
		p.problems.add(at, "this line has a character that is not UTF-8 text; save the file as UTF-8")
	}
	return ok
}

type yamlParser struct {
	set      string
	problems *problems
	refused  bool // true if the document uses an unsupported YAML feature
	// cut is the number of lines that parseJob removed from the text, in order to parse a long list of layers
	// separately. cutAt is the number of the last line before them. The parser adds the removed lines to later line
	// numbers, so that these match the original file.
	cutAt, cut int
}

// refuse records an error for YAML that job files do not support, and returns nil.
func (p *yamlParser) refuse(at place, format string, args ...any) *node {
	p.problems.add(at, format, args...)
	p.refused = true
	return nil
}

// invalidText returns the position of the first byte that is not valid UTF-8 or is a control character that YAML
// forbids. The boolean result is true if the text has no such byte.
func (p *yamlParser) invalidText(text []byte) (place, bool) {
	line, column := 1, 1
	for i := 0; i < len(text); {
		r, n := utf8.DecodeRune(text[i:])
		if r == utf8.RuneError && n == 1 || r < ' ' && r != '\n' && r != '\t' {
			return place{line: line, column: column, set: p.set}, false
		}
		column++
		if r == '\n' {
			line, column = line+1, 1
		}
		i += n
	}
	return place{}, true
}

// document parses text with the YAML library, and converts the library's syntax tree to a tree of nodes. The library
// has panicked on malformed input before, so a panic is recovered and reported as an error in the file.
func (p *yamlParser) document(text []byte) (root *node) {
	defer func() {
		if r := recover(); r != nil {
			p.problems.add(place{line: 1, column: 1, set: p.set}, "invalid YAML: %v", r)
			root = nil
		}
	}()
	tokens := lexer.Tokenize(string(text))
	if tk := tooDeep(tokens); tk != nil {
		p.problems.add(p.at(tk), "values are nested more than %d levels deep, which a job file does not allow", maxDepth)
		return nil
	}
	file, err := parser.Parse(tokens, 0, parser.AllowDuplicateMapKey())
	if err != nil {
		p.syntax(err)
		return nil
	}
	var bodies []ast.Node
	for _, doc := range file.Docs {
		if doc.Body != nil {
			bodies = append(bodies, doc.Body)
		}
	}
	switch len(bodies) {
	case 0:
		return &node{at: place{line: 1, column: 1, set: p.set}}
	case 1:
		root = p.convert(bodies[0])
		if p.refused {
			return nil
		}
		return root
	}
	p.problems.add(p.at(first(bodies[1])), "a second YAML document starts here; a job file must have only one, so remove the --- and merge the two")
	return nil
}

// tooDeep returns the first token that is nested more than maxDepth levels deep, or nil if there is none. In YAML's
// block style, nesting is expressed by indentation, so tooDeep also limits how far a line is indented.
func tooDeep(tokens token.Tokens) *token.Token {
	flow, dashes, line := 0, 0, 0
	for _, tk := range tokens {
		if tk.Position.Line != line {
			line, dashes = tk.Position.Line, 0
		}
		switch tk.Type {
		case token.MappingStartType, token.SequenceStartType:
			flow++
		case token.MappingEndType, token.SequenceEndType:
			flow = max(flow-1, 0)
		case token.SequenceEntryType, token.MappingKeyType, token.MappingValueType:
			if flow == 0 {
				dashes++
			}
		}
		block := 0
		if tk.Type == token.SequenceEntryType || tk.Type == token.MappingValueType {
			block = tk.Position.IndentNum / 2
		}
		if flow > maxDepth || dashes > maxDepth || block > maxDepth {
			return tk
		}
	}
	return nil
}

// syntax records a syntax error from the YAML parser, at the position of the offending token.
func (p *yamlParser) syntax(err error) {
	positioned, ok := err.(interface {
		GetMessage() string
		GetToken() *token.Token
	})
	if !ok {
		p.problems.add(place{line: 1, column: 1, set: p.set}, "invalid YAML: %v", err)
		return
	}
	message := positioned.GetMessage()
	switch {
	case strings.Contains(message, "'\t'"):
		message = "this line contains a tab; indent with spaces"
	case strings.Contains(message, "escape character"):
		message += `; in double quotes write \\ for a backslash, or use single quotes`
	}
	p.problems.add(p.at(positioned.GetToken()), "invalid YAML: %s", message)
}

func (p *yamlParser) at(tk *token.Token) place {
	if tk == nil || tk.Position == nil {
		return place{line: 1, column: 1, set: p.set}
	}
	line := max(tk.Position.Line, 1)
	if line > p.cutAt {
		line += p.cut
	}
	return place{line: line, column: max(tk.Position.Column, 1), set: p.set}
}

// first returns the token at which a value begins. For a block mapping that is its first key, whereas the YAML
// library's GetToken returns the colon after that key.
func first(n ast.Node) *token.Token {
	switch n := n.(type) {
	case *ast.MappingNode:
		if !n.IsFlowStyle && len(n.Values) > 0 {
			return first(n.Values[0].Key)
		}
	case *ast.MappingValueNode:
		return first(n.Key)
	}
	return n.GetToken()
}

func (p *yamlParser) convert(n ast.Node) *node {
	at := p.at(first(n))
	switch n := n.(type) {
	case *ast.MappingNode:
		return p.mapping(at, n.Values)
	case *ast.MappingValueNode:
		return p.mapping(at, []*ast.MappingValueNode{n})
	case *ast.SequenceNode:
		list := &node{kind: listKind, at: at}
		for _, item := range n.Values {
			if v := p.convert(item); v != nil {
				list.items = append(list.items, v)
			}
		}
		return list
	case *ast.NullNode:
		return &node{at: at}
	case *ast.LiteralNode:
		return &node{at: at, value: n.Value.Value}
	case *ast.StringNode:
		if tk := n.GetToken(); tk.Type == token.SingleQuoteType || tk.Type == token.DoubleQuoteType {
			return &node{at: at, value: n.Value}
		}
		return plainScalar(at, n.Value)
	case *ast.IntegerNode, *ast.FloatNode, *ast.BoolNode, *ast.InfinityNode, *ast.NanNode:
		return plainScalar(at, n.GetToken().Value)
	}
	return p.refuse(at, "job files cannot use anchors, aliases or tags; write the value out")
}

func (p *yamlParser) mapping(at place, values []*ast.MappingValueNode) *node {
	m := &node{kind: mappingKind, at: at}
	seen := map[string]place{}
	for _, v := range values {
		word := scalarKey(v.Key)
		key, keyAt := word.GetToken().Value, p.at(first(v.Key))
		if !wordKey(word) {
			p.refuse(keyAt, "%.70q cannot be a key; the keys of a job file are plain words", key)
			continue
		}
		if before, ok := seen[key]; ok {
			p.problems.add(keyAt, "%s is given twice; the first one is at %s", key, before.short())
			continue
		}
		seen[key] = keyAt
		if value := p.convert(v.Value); value != nil {
			m.entries = append(m.entries, entry{key, keyAt, value})
		}
	}
	return m
}

// scalarKey unwraps a key in YAML's explicit "? key" syntax, which other programs use for long or multi-line keys.
// Other keys are returned unchanged.
func scalarKey(key ast.MapKeyNode) ast.Node {
	explicit, ok := key.(*ast.MappingKeyNode)
	if !ok || explicit.Value == nil {
		return key
	}
	if block, ok := explicit.Value.(*ast.LiteralNode); ok {
		return block.Value
	}
	return explicit.Value
}

// wordKey reports whether a key is a plain word or number, and not an anchor, a tag, a
// merge key or a mapping.
func wordKey(key ast.Node) bool {
	switch key.(type) {
	case *ast.StringNode, *ast.IntegerNode, *ast.FloatNode, *ast.BoolNode, *ast.NullNode:
		return true
	}
	return false
}

// short formats the position as "line:column" or "--set path=value", for use inside an error message.
func (a place) short() string {
	if a.set != "" {
		return "--set " + a.set
	}
	return fmt.Sprintf("%d:%d", a.line, a.column)
}
