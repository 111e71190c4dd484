package template

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
)

// prefix is the prefix of all helper functions that the rewriter inserts into a template.
const prefix = "__guard_"

// These patterns recognize tags, statements and loops in the same way as the Jinja library's scanner and parser.
var (
	tagPattern       = regexp.MustCompile(strings.ReplaceAll(`(?s)\{#.*?#\}|\{\{BODY\}\}|\{%BODY%\}`, "BODY", `(?:'(?:\\.|[^'\\])*'|"(?:\\.|[^"\\])*"|[^'"])*?`))
	statementPattern = unicode15.CompileOnce(`(?s)^([\pL_]*)(.*)$`)
	loopPattern      = regexp.MustCompile(`(?s)^([\w\s,()]*?)\bin\b(.*)$`)
)

// block is a block statement, such as for or if, whose end tag has not been reached yet.
type block struct {
	keyword string
	// cost is the fixed cost of one loop iteration or macro call, excluding the operations that are charged
	// individually. Other kinds of blocks share the counter of the enclosing block.
	cost *int
}

// rewriter inserts budget checks into the tags of a template. It never adds or removes a tag, so Jinja's whitespace
// control is not affected.
type rewriter struct {
	// out holds the parts of the output. They are functions because the start tag of a loop includes the loop's cost,
	// which is only known at its end.
	out     []func() string
	blocks  []block
	macros  []*int
	filters map[string]bool // caches whether the Jinja library has each filter
}

// rewrite returns the template's source with budget checks inserted. It also returns the fixed cost of the most
// expensive macro.
func rewrite(source string) (guarded string, callCost int, err error) {
	if strings.Contains(source, prefix) {
		return "", 0, fmt.Errorf("the template uses a name that begins with %s, but such names are reserved by lockstep; rename it", prefix)
	}
	r := &rewriter{blocks: []block{{cost: new(int)}}, filters: map[string]bool{}}
	done := 0
	for _, at := range tagPattern.FindAllStringIndex(source, -1) {
		r.text(source[done:at[0]])
		if err := r.tag(source[at[0]:at[1]]); err != nil {
			return "", 0, fmt.Errorf("line %d: %w", 1+strings.Count(source[:at[0]], "\n"), err)
		}
		done = at[1]
	}
	r.text(source[done:])
	var out strings.Builder
	for _, part := range r.out {
		out.WriteString(part())
	}
	for _, cost := range r.macros {
		callCost = max(callCost, *cost)
	}
	return out.String(), callCost, nil
}

func (r *rewriter) top() block { return r.blocks[len(r.blocks)-1] }

func (r *rewriter) write(s string) { r.out = append(r.out, func() string { return s }) }

func (r *rewriter) text(s string) {
	*r.top().cost += len(s)
	r.write(s)
}

func (r *rewriter) tag(tag string) (err error) {
	body := strings.TrimPrefix(tag[2:len(tag)-2], "-")
	begin := tag[:len(tag)-2-len(body)]
	body = strings.TrimSuffix(body, "-")
	end := tag[len(begin)+len(body):]
	m := statementPattern().FindStringSubmatch(strings.TrimSpace(body))
	if raw := r.top().keyword == "raw"; tag[1] == '#' && !raw {
		r.write(tag)
		return nil
	} else if raw && (tag[1] != '%' || m[1] != "endraw") {
		r.text(tag)
		return nil
	}
	*r.top().cost += tagCost
	// Keep the tag's newlines, so that the line numbers in the Jinja library's errors match the original source.
	r.write(begin + strings.Repeat("\n", strings.Count(body, "\n")) + " ")
	if tag[1] == '{' {
		err = r.expression(body, func(p *parser) string { return p.use("print", p.optional()) })
	} else {
		r.write(m[1] + " ")
		err = r.statement(m[1], strings.TrimSpace(m[2]))
	}
	r.write(" " + end)
	return err
}

// expression rewrites the expression in text with the given parser method, and appends the result to the output.
func (r *rewriter) expression(text string, parse func(*parser) string) error {
	out, err := (&parser{filters: r.filters, cost: r.top().cost}).run(text, parse)
	r.write(out)
	return err
}

// statement rewrites the part of a statement that follows its keyword, and appends the result to the output.
func (r *rewriter) statement(keyword, rest string) error {
	if err := r.nest(keyword, rest); err != nil {
		return err
	}
	switch target, value, assigns := strings.Cut(rest, "="); {
	case keyword == "if", keyword == "elif":
		return r.expression(rest, (*parser).optional)
	case keyword == "set" && assigns:
		if strings.ContainsAny(target, `'"`) {
			return fmt.Errorf("cannot assign to %s", target)
		}
		r.write(target + "= ")
		return r.expression(value, (*parser).optional)
	case keyword == "for":
		return r.loop(rest)
	case keyword == "macro":
		return r.macro(rest)
	case keyword == "call":
		return r.call(rest)
	}
	r.write(rest)
	return nil
}

// nest updates the stack of open blocks for a statement. It need not check that start and end tags match, because the
// Jinja library rejects a template in which they do not.
func (r *rewriter) nest(keyword, rest string) error {
	switch keyword {
	case "for", "macro", "call":
		r.blocks = append(r.blocks, block{keyword, new(itemCost)})
		if keyword != "for" {
			r.macros = append(r.macros, r.top().cost)
		}
	case "filter": // Filter blocks are restricted, because the text that they filter is not charged to the budget.
		for _, b := range r.blocks {
			if b.keyword == keyword {
				return errors.New("a {% filter %} block inside another filter block is not supported")
			}
		}
		if strings.Contains(rest, "list") {
			return errors.New("the filter \"list\" is not supported in a filter block")
		}
		fallthrough
	case "if", "raw", "generation":
		r.blocks = append(r.blocks, block{keyword, r.top().cost})
	case "set":
		if !strings.Contains(rest, "=") {
			r.blocks = append(r.blocks, block{keyword, r.top().cost})
		}
	case "else":
		// The else branch of a loop runs at most once, and even without items, so its cost belongs to the enclosing
		// block.
		if r.top().keyword == "for" {
			r.blocks[len(r.blocks)-1].cost = r.blocks[len(r.blocks)-2].cost
		}
	case "end" + r.top().keyword:
		r.blocks = r.blocks[:max(len(r.blocks)-1, 1)]
	}
	if len(r.blocks) > maxNesting {
		return fmt.Errorf("%w: more than %d blocks are nested", ErrLimit, maxNesting)
	}
	return nil
}

// loop rewrites the header of a for loop, which has the form "NAMES in ITEMS [if CONDITION] [recursive]".
func (r *rewriter) loop(text string) error {
	m := loopPattern.FindStringSubmatch(text)
	if m == nil {
		return errors.New("a for loop lacks the keyword 'in'")
	}
	body, outer := r.top().cost, r.blocks[len(r.blocks)-2].cost
	var items string
	condition, err := (&parser{filters: r.filters, cost: body}).run(m[2], func(p *parser) (condition string) {
		items = p.binary(0)
		// The expression for the items is evaluated even if the loop runs zero times, so charge it to the enclosing
		// block too.
		*outer += *body
		if p.accept("if") {
			condition = " if (" + p.expression() + ")"
		}
		p.accept("recursive") // The Jinja library ignores this keyword, so drop it.
		return condition
	})
	r.out = append(r.out, func() string {
		return m[1] + " in " + prefix + "loop(" + items + ", " + strconv.Itoa(*body) + ")" + condition
	})
	return err
}

// macro rewrites the header of a macro, which has the form "NAME(PARAMETER, PARAMETER=DEFAULT)".
func (r *rewriter) macro(text string) error {
	name, parameters, ok := strings.Cut(text, "(")
	if !ok || strings.ContainsAny(name, `'"`) {
		return errors.New("a macro definition lacks its parameter list in parentheses")
	}
	r.write(name + "(")
	for i, parameter := range strings.Split(strings.TrimSuffix(parameters, ")"), ",") {
		name, value, has := strings.Cut(parameter, "=")
		if strings.ContainsAny(name, `'"`) {
			return fmt.Errorf("the parameter list contains %s, which is not a valid parameter name", name)
		}
		*r.top().cost += itemCost
		r.write(strings.Repeat(",", min(i, 1)) + name)
		if has {
			out, err := (&parser{filters: r.filters, cost: r.top().cost, noCommas: true}).run(value, (*parser).optional)
			if err != nil {
				return err
			}
			r.write("=" + out)
		}
	}
	r.write(")")
	return nil
}

// call rewrites the header of a call block, which has the form "[(PARAMETERS)] MACRO[(ARGUMENTS)]".
func (r *rewriter) call(text string) error {
	if parameters, rest, ok := strings.Cut(text, ")"); ok && text[0] == '(' {
		if strings.ContainsAny(parameters, `'"`) {
			return errors.New("a {% call %} block has a parameter that is not a plain name")
		}
		r.text(parameters + ") ")
		text = rest
	}
	if !strings.HasSuffix(text, ")") {
		text += "()"
	}
	out, err := (&parser{filters: r.filters, cost: r.blocks[len(r.blocks)-2].cost}).run(text, (*parser).postfix)
	if err == nil && (!strings.HasPrefix(out, prefix+"call(") || !strings.HasSuffix(out, ")")) {
		return errors.New("a {% call %} block does not call a macro; write it as in {% call name(arguments) %}")
	}
	r.write(out)
	return err
}
