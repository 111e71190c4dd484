package template

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/ardanlabs/jinja"
)

// tokenPattern matches the tokens of an expression in the same way as the Jinja library's lexer. Like the library, the
// parser skips all other characters.
var tokenPattern = regexp.MustCompile(`(?s)'(?:\\.|[^'\\])*'|"(?:\\.|[^"\\])*"|\d+(?:\.\d+(?:[eE][-+]?\d*)?)?|[A-Za-z_]\w*|\*\*|//|[=!<>]=|[-+*/%<>=,.:()[\]{}|~]`)

// operators lists the binary operators by precedence, from low to high.
var operators = [][]string{{"or"}, {"and"}, {"==", "!=", "<", ">", "<=", ">=", "in", "not in", "is"}, {"~"}, {"+", "-"}, {"*", "/", "%", "//"}, {"**"}}

// comparisons is the precedence level of the comparison operators, as an index into [operators]. The operator "not" has
// the next lower precedence.
const comparisons = 2

// parser parses a Jinja expression with the same grammar as the Jinja library. Its methods return the expression's
// source text, rewritten with calls that charge each operation to the budget. After an error it discards the remaining
// tokens, which ends the parsing.
type parser struct {
	filters map[string]bool
	// cost accumulates the fixed cost of one iteration of the enclosing loop, or of one call of the enclosing macro.
	cost *int
	// noCommas makes the rewritten text avoid commas between arguments. It is set for the default value of a macro
	// parameter, which the Jinja library cuts off at the first comma.
	noCommas bool

	tokens []string
	depth  int
	err    error
}

func (p *parser) run(text string, parse func(*parser) string) (string, error) {
	p.tokens = tokenPattern.FindAllString(text, -1)
	if len(p.tokens) > maxTagTokens {
		return "", fmt.Errorf("%w: a tag has more than %d tokens", ErrLimit, maxTagTokens)
	}
	*p.cost += len(p.tokens)
	out := parse(p)
	if len(p.tokens) > 0 {
		p.fail(fmt.Errorf("unexpected token %q after expression", p.peek(0)))
	}
	return out, p.err
}

func (p *parser) fail(err error) { p.tokens, p.err = nil, cmp.Or(p.err, err) }

func (p *parser) peek(i int) string {
	if i >= len(p.tokens) {
		return ""
	}
	return p.tokens[i]
}

func (p *parser) next() string {
	token := p.peek(0)
	p.tokens = p.tokens[min(1, len(p.tokens)):]
	return token
}

// accept consumes the next token if it equals the argument, and reports whether it did.
func (p *parser) accept(token string) bool {
	if token == "not in" && p.peek(0) == "not" && p.peek(1) == "in" {
		p.next()
	} else if p.peek(0) != token {
		return false
	}
	p.next()
	return true
}

func (p *parser) expect(token string) {
	if !p.accept(token) {
		p.fail(fmt.Errorf("expected %q but got %q", token, p.peek(0)))
	}
}

// word consumes and returns the next token, which must be a name or a number.
func (p *parser) word() string {
	token := p.next()
	if token == "" || strings.ContainsAny(token[:1], `'"-+*/%<>=!,.:()[]{}|~`) {
		p.fail(fmt.Errorf("unexpected token %q", token))
	}
	return token
}

func (p *parser) optional() string {
	if len(p.tokens) == 0 {
		return "''"
	}
	return p.expression()
}

func (p *parser) expression() string {
	defer func() { p.depth-- }()
	p.depth++
	if p.depth > maxNesting {
		p.fail(fmt.Errorf("%w: more than %d expressions are nested", ErrLimit, maxNesting))
	}
	out := p.binary(0)
	if !p.accept("if") {
		return out
	}
	out += " if " + p.binary(0)
	if p.accept("else") {
		out += " else " + p.expression()
	}
	return "(" + out + ")"
}

func (p *parser) binary(level int) string {
	switch sign := p.peek(0); {
	case level == comparisons && sign == "not", level == len(operators) && (sign == "-" || sign == "+"):
		return "(" + p.next() + " " + p.binary(level) + ")"
	case level == len(operators):
		return p.postfix()
	}
	left := p.binary(level + 1)
	for {
		i := slices.IndexFunc(operators[level], p.accept)
		switch {
		case i < 0:
			return left
		case level < comparisons:
			left = "(" + left + " " + operators[level][i] + " " + p.binary(level+1) + ")"
		case operators[level][i] == "is":
			left = p.test(left)
		default:
			op := operators[level][i]
			left = "(" + p.use(op, left, argument{value: p.binary(level + 1)}) + " " + op + " " + prefix + "arg(0))"
		}
	}
}

// test parses the Jinja test that follows "value is", and returns the rewritten expression.
func (p *parser) test(value string) string {
	is := " is "
	if p.accept("not") {
		is = " is not "
	}
	name := p.next()
	var args []argument
	called := p.accept("(")
	if called {
		args = p.arguments()
	}

	switch {
	case name == "upper" || name == "lower":
		return "(" + p.use("is", value, args...) + "|" + prefix + "hasCase('" + name + "')" + is + "true)"
	case called:
		return "(" + p.use("is", value, args...) + is + name + p.replay(args) + ")"
	}
	return "(" + value + is + name + ")"
}

func (p *parser) postfix() string {
	name, out := p.peek(0), p.atom()
	for {
		switch {
		case p.accept("."):
			name = p.word()
			if p.accept("(") {
				out = p.call(name, "("+out+")|"+prefix+"hold."+name, prefix+"held()")
			} else {
				out += " . " + name
			}
		case p.accept("("):
			out = p.call(name, out, "none")
		case p.accept("["):
			out = p.subscript(out)
		case p.accept("|"):
			out = p.filter(out)
		default:
			return out
		}
	}
}

func (p *parser) call(name, function, receiver string) string {
	name = strconv.QuoteToASCII(strings.Trim(name, `'"`))
	return prefix + "call" + p.list(append([]argument{{value: name}, {value: function}, {value: receiver}}, p.arguments()...))
}

// subscript parses the index or slice that follows "value[", and returns the rewritten expression.
func (p *parser) subscript(value string) string {
	var args []argument
	bounds := []string{""}
	for {
		if next := p.peek(0); next != ":" && (next != "]" || len(bounds) == 1) {
			bounds[len(bounds)-1] = fmt.Sprintf("%sarg(%d)", prefix, len(args))
			args = append(args, argument{value: p.expression()})
		}
		if len(bounds) == 3 || !p.accept(":") {
			break
		}
		bounds = append(bounds, "")
	}
	p.expect("]")
	op := "[]"
	if len(bounds) > 1 {
		op = "[:]"
	}
	return p.use(op, value, args...) + "[" + strings.Join(bounds, ":") + "]"
}

// filter parses the filter that follows "value|", and returns the rewritten expression.
func (p *parser) filter(value string) string {
	name := p.word()
	var args []argument
	if p.accept("(") {
		args = p.arguments()
	}
	if !p.hasFilter(name) { // Make an unknown filter fail. The Jinja library would otherwise call a macro of that name.
		return "(" + value + ")|" + prefix + "unknown('" + name + "')"
	}
	// The Jinja library's map only supports attributes, so map('upper') needs its own implementation.
	if name == "map" && len(args) == 1 && strings.Trim(args[0].value, `'"`) == "upper" {
		return p.use(name, value, args...) + "|" + prefix + "mapUpper"
	}
	if caseMapping(name) != nil {
		return p.use(name, value, args...) + "|string|" + prefix + "toCase('" + name + "')"
	}
	// The Jinja library's versions of these filters differ from Python's, so use our own.
	if name == "tojson" || name == "dictsort" {
		return p.use(name, value, args...) + "|" + prefix + name + p.replay(args)
	}
	return p.use(name, value, args...) + "|" + name + p.replay(args)
}

func (p *parser) hasFilter(name string) (has bool) {
	if has, asked := p.filters[name]; asked {
		return has
	}
	defer func() { p.filters[name] = has }()
	t, err := jinja.Compile("{{ none|" + name + " }}")
	if err != nil {
		return false
	}
	_, err = t.Render(nil)
	return err == nil || !strings.HasPrefix(err.Error(), "unknown filter")
}

func (p *parser) atom() string {
	switch token := p.peek(0); {
	case p.accept("("):
		if p.accept(")") {
			return "[]"
		}
		first := p.expression()
		if p.accept(")") {
			return "(" + first + ")"
		}
		p.expect(",")
		return "[" + strings.Join(append([]string{first}, p.items(")", p.expression)...), ", ") + "]"
	case p.accept("["):
		return "[" + strings.Join(p.items("]", p.expression), ", ") + "]"
	case p.accept("{"):
		return "{ " + strings.Join(p.items("}", func() string {
			key := p.use("key", p.expression())
			p.expect(":")
			return key + ": " + p.expression()
		}), ", ") + " }"
	case strings.HasPrefix(token, "'"), strings.HasPrefix(token, `"`):
		return p.next()
	// Reject "not" as a name, because the rewriting adds parentheses that would turn it into the operator.
	case token == "not":
		p.fail(fmt.Errorf("unexpected token %q", token))
	}
	return p.word()
}

// items parses the elements of a list up to the given closing token. It invokes the callback to parse each element, and
// returns the results. The commas between elements are optional.
func (p *parser) items(end string, item func() string) (all []string) {
	for len(p.tokens) > 0 && p.peek(0) != end {
		all = append(all, item())
		p.accept(",")
	}
	p.expect(end)
	*p.cost += len(all) * itemCost
	return all
}

// argument is one argument of a call. name is empty for a positional argument.
type argument struct{ name, value string }

// arguments parses the arguments of a call whose opening "(" has already been consumed.
func (p *parser) arguments() (args []argument) {
	p.items(")", func() string {
		var name string
		if p.peek(1) == "=" {
			name = p.word()
			p.next()
		}
		args = append(args, argument{name, p.expression()})
		return ""
	})
	return args
}

// list formats args as a parenthesized argument list.
func (p *parser) list(args []argument) string {
	texts, separator := make([]string, len(args)), ", "
	for i, a := range args {
		texts[i] = a.value
		if p.noCommas {
			texts[i], separator = prefix+"same("+a.value+")", " "
		}
		if a.name != "" {
			texts[i] = a.name + "=" + texts[i]
		}
	}
	return "(" + strings.Join(texts, separator) + ")"
}

// use wraps the source text of an expression in a budget check, and returns the wrapped text. At run time, the check
// charges the budget for applying the operation op, with the given arguments, to the expression's value. It then yields
// that value unchanged.
func (p *parser) use(op, value string, args ...argument) string {
	return "(" + value + ")|" + prefix + "before" + p.list(append([]argument{{value: "'" + op + "'"}}, args...))
}

// replay returns the source text of an argument list that fetches the already evaluated arguments of an operation. The
// budget check that [parser.use] generates has saved them, and fetching them avoids evaluating them twice.
func (p *parser) replay(args []argument) string {
	again, position := slices.Clone(args), 0
	for i, a := range args {
		again[i].value = prefix + "arg('" + a.name + "')"
		if a.name == "" {
			again[i].value = fmt.Sprintf("%sarg(%d)", prefix, position)
			position++
		}
	}
	return p.list(again)
}
