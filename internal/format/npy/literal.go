package npy

import (
	"strconv"
	"strings"
)

// maxDepth limits how deeply the Python literals in a header may be nested.
const maxDepth = 32

// literal is a parser for the Python literals in a .npy header. Tuples and lists become []any, and dictionaries become
// map[string]any. Other values become string, int64 or bool.
type literal struct {
	rest   string
	failed bool
}

// skip consumes the given token if it is next in the input, and reports whether it was.
func (p *literal) skip(token string) (found bool) {
	p.rest, found = strings.CutPrefix(strings.TrimLeft(p.rest, " \t\r\n"), token)
	return found
}

func (p *literal) value(depth int) any {
	switch {
	case depth > maxDepth:
	case p.skip("{"):
		dict := map[string]any{}
		p.items("}", func() {
			key, ok := p.value(depth + 1).(string)
			p.failed = p.failed || !ok || !p.skip(":")
			dict[key] = p.value(depth + 1)
		})
		return dict
	case p.skip("("):
		return p.list(")", depth)
	case p.skip("["):
		return p.list("]", depth)
	case p.skip("True"):
		return true
	case p.skip("False"):
		return false
	case p.skip("'"), p.skip("u'"):
		return p.text('\'')
	case p.skip(`"`):
		return p.text('"')
	default:
		rest := strings.TrimLeft(p.rest, "0123456789")
		if n, err := strconv.ParseInt(p.rest[:len(p.rest)-len(rest)], 10, 64); err == nil {
			p.rest = strings.TrimPrefix(rest, "L") // Python 2 writes an L after a long integer.
			return n
		}
	}
	p.failed = true
	return nil
}

func (p *literal) list(end string, depth int) []any {
	list := []any{}
	p.items(end, func() { list = append(list, p.value(depth+1)) })
	return list
}

// items calls the callback for each element up to the given closing bracket.
func (p *literal) items(end string, item func()) {
	for !p.failed && !p.skip(end) {
		item()
		if !p.skip(",") {
			p.failed = p.failed || !p.skip(end)
			return
		}
	}
}

func (p *literal) text(quote byte) string {
	var b strings.Builder
	for !strings.HasPrefix(p.rest, string(quote)) {
		r, _, rest, err := strconv.UnquoteChar(p.rest, quote)
		if err != nil {
			p.failed = true
			return ""
		}
		b.WriteRune(r)
		p.rest = rest
	}
	p.rest = p.rest[1:]
	return b.String()
}

// dimensions converts a parsed Python tuple of integers to a shape.
func dimensions(v any) (shape []int64, ok bool) {
	list, ok := v.([]any)
	for _, item := range list {
		n, isInt := item.(int64)
		shape, ok = append(shape, n), ok && isInt
	}
	return shape, ok
}

func latin1(b []byte) string {
	runes := make([]rune, len(b))
	for i, c := range b {
		runes[i] = rune(c)
	}
	return string(runes)
}
