package template

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"runtime/metrics"
	"strings"
	"testing"

	"github.com/ardanlabs/jinja"
)

// chat returns the values of a conversation with n messages.
func chat(n int, content string) map[string]jinja.Value {
	var messages []any
	for i := range n {
		messages = append(messages, map[string]any{"role": []string{"user", "assistant"}[i%2], "content": content})
	}
	return map[string]jinja.Value{"messages": jinja.FromGoValue(messages), "add_generation_prompt": jinja.NewBool(true)}
}

func catch(f func() (string, error)) (text string, err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("panic: %v", r)
		}
	}()
	return f()
}

func guarded(source string, n int, content string) (string, error) {
	return catch(func() (string, error) {
		t, err := Compile(source)
		if err != nil {
			return "", err
		}
		return t.Render(chat(n, content), n)
	})
}

// guardedInLibraryNotation renders within the budget, but lets the library write the values, which it does unlike Python.
func guardedInLibraryNotation(source string, n int, content string) (string, error) {
	return catch(func() (string, error) {
		rewritten, callCost, err := rewrite(separateTags(source))
		if err != nil {
			return "", err
		}
		t, err := jinja.Compile(strings.ReplaceAll(rewritten, prefix+"tojson", "tojson"))
		if err != nil {
			return "", err
		}
		b := &budget{callCost: float64(callCost), left: baseBudget}
		all := b.functions()
		maps.Copy(all, chat(n, content))
		all[prefix+"before"] = jinja.NewCallable("before", func(args []jinja.Value, named keywords) (jinja.Value, error) {
			_, err := b.before(args, named)
			return args[0], err
		})
		text, err := t.RenderValues(all)
		return text, cmp.Or(b.err, err)
	})
}

func unguarded(source string, n int, content string) (string, error) {
	return catch(func() (string, error) {
		t, err := jinja.Compile(separateTags(source))
		if err != nil {
			return "", err
		}
		return t.RenderValues(chat(n, content))
	})
}

const (
	big    = "{% set s = 'a\n' * 100000 %}{% set l = range(50000) %}"
	often  = "{% for i in range(1000) %}{% for j in range(50) %}"
	ended  = "{% endfor %}{% endfor %}"
	cyclic = "{% set l = [] %}{% set _ = l.append(l) %}"
)

func runaways() []string {
	return []string{
		"{{ messages[0].content * 1000000000000 }}",
		"{{ 'a' * 1000 * 1000 * 1000 * 1000 }}",
		"{{ 'a' * 2000000 }}",
		"{% set in = 'a' %}{% if in * 99999999999 %}{% endif %}",
		"{{ [1][:'a' * 99999999999] }}",
		"{% macro f() %}{{ f() }}{% endmacro %}{{ f() }}",
		"{% macro f(a=f()) %}{% endmacro %}{{ f() }}",
		"{% macro f(a='a' * 99999999999) %}{% endmacro %}{{ f() }}",
		"{% macro f() %}{% call f %}{% endcall %}{% endmacro %}{{ f() }}",
		"{% set ns = namespace() %}{% macro f() %}{{ ns.f() }}{% endmacro %}{% set ns.f = f %}{{ f() }}",
		"{%- macro f(n) -%}{% if n %}{{ f(n-1) }}{{ f(n-1) }}{% endif %}{% endmacro %}{{ f(60) }}",
		"{% macro f(n) %}{% filter tojson %}{% if n %}{% call f(n-1) %}{% endcall %}{% endif %}{% endfilter %}{% endmacro %}{{ f(60) }}",
		"{{ range(1000000000000) }}",
		"{% for i in range(100000) %}{{ range(100000)|length }}{% endfor %}",
		"{% set ns = namespace(s='%}') %}{% for i in range(64) %}{% set ns.s = ns.s ~ ns.s %}{% endfor %}",
		"{% set ns = namespace(s=[1]) %}{% for i in range(64) %}{% set ns.s = ns.s + ns.s %}{% endfor %}",
		"{% set ns = namespace(s=[1]) %}{% for i in range(60) %}{% set ns.s = [ns.s, ns.s] %}{% endfor %}{{ ns.s }}",
		cyclic + "{{ l }}", cyclic + "{{ l == l }}", cyclic + "{{ l|tojson }}", cyclic + "{{ {l: 1}|length }}", cyclic + "{{ raise_exception(l) }}",
		"{% set l = [] %}{{ l ~ l.append(l) }}",
		big + "{{ s|replace('', s) }}", big + "{{ s.replace('a', s) }}", big + "{{ l|join(s) }}", big + "{{ s|indent(width='99999999999') }}",
		big + "{{ l|tojson(indent=99999999999) }}", big + "{{ l|tojson(separators=[s, s]) }}", big + "{{ ('{0}' * 100000).format(s) }}",
		big + "{{ (s * 50)|list|length }}", big + "{{ (s * 50).split('')|length }}", big + "{{ l|select('in', l)|length }}",
		big + "{% for a in l %}{% for b in l if false %}" + ended,
		big + often + "{% if s.count('b') %}{% endif %}" + ended, big + often + "{% if s[1] %}{% endif %}" + ended,
		big + often + "{% if -1 in l %}{% endif %}" + ended, big + often + "{% if s is lower %}{% endif %}" + ended,
		often + strings.Repeat("x", 100_000) + ended,
		often + "{% for k in [] %}{% else %}" + strings.Repeat("x", 100_000) + "{% endfor %}" + ended,
		"{{ " + strings.Repeat("(", 500) + "1" + strings.Repeat(")", 500) + " }}",
		"{{ 1" + strings.Repeat("+1", 50_000) + " }}",
		strings.Repeat("{% if 1 %}", 1000) + strings.Repeat("{% endif %}", 1000),
	}
}

// allocating returns the bytes that f allocates.
func allocating(f func()) uint64 {
	s := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}}
	metrics.Read(s)
	before := s[0].Value.Uint64()
	f()
	metrics.Read(s)
	return s[0].Value.Uint64() - before
}

// maxAllocated bounds all allocations of a rendering of a short chat, garbage included.
const maxAllocated = 16 * baseBudget

func TestRunawayTemplatesAreRefused(t *testing.T) {
	for _, source := range runaways() {
		var err error
		if n := allocating(func() { _, err = guarded(source, 2, "a") }); !errors.Is(err, ErrLimit) || n > maxAllocated {
			t.Errorf("%.200s: %v, after %d MiB", source, err, n>>20)
		}
	}
}

func TestWaysAroundTheBudgetAreRefused(t *testing.T) {
	for source, want := range map[string]string{
		"{% set __guard_before = 1 %}":                                "reserved",
		"{% macro f(x) %}{{ x|f }}{% endmacro %}{{ 1|f }}":            `unknown filter "f"`,
		"{% set f = 'a'.replace %}{{ f('a', 'b') }}":                  "must be called directly, and cannot be used as a value",
		"{% filter e %}{% filter e %}&{% endfilter %}{% endfilter %}": "inside another",
		"\n{{ a b }}": "line 2: unexpected token",
	} {
		if _, err := guarded(source, 1, "a"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", source, err, want)
		}
	}
	if text, err := guarded("{{ [1, 2, 3][:99999999999999:2] }}{{ 'äb'[-99999999999999:] }}", 1, "a"); text != "[1, 3]äb" {
		t.Errorf("huge bounds: %q, %v", text, err)
	}
}

func harmless() []string {
	return []string{
		"{# {% for #}{% for i in range(5, 0, -2) -%} \n {{ i }}{{ '{% set a = 1 %}' }}{% set b = i %} {% endfor %}",
		"{{ 7 // 2 * 3 - -1 ** 2 % 5 }} {{ 1 + 2 ~ 3 == '33' and not 1 > 2 or 0 }} {{ 'a' if 0 else 'b' if 1 }} {{ 2 not in [1 3] }} {{}}",
		"{{ messages[-1]['content'][::-1]|upper|replace('A', 'b', count=1) }}{{ messages[1:]|length }}{{ messages|map(attribute='role')|join(', ') }}",
		"{% set l = [1, 2, 3] %}{{ l.pop() ~ l.pop() }}{{ l|join(l.append(4)) }}{{ (1, 2) }}{{ () }}{{ {'a': {'b': 1} }|tojson(indent=2) }}",
		"{% macro m(a, b=' ' * 2, c=dict(k=1)) %}{{ a }}{{ b }}{{ c.k }}{{ caller(1) if caller }}{% endmacro %}{{ m(1) }}{% call(x) m(2, b='-') %}{{ x }}{% endcall %}",
		"{% for k, v in messages[0].items() if k is not none and k is ne('role') %}{{ loop.cycle(k, v) }}{% else %}none{% endfor %}",
		"{% raw %}{{ a * b }}{% for %}{% endraw %}{% set t %} a {% endset %}{% filter upper %}{{ t.strip().split('x')[0] }}{% endfilter %}",
		"{% if false %}{{ 1|nothing }}{% elif messages.0 is defined %}a{% else %}{{ '{} {}'.format(1.5e1, \"}}\") }}{% endif %}\n  {% generation %}\nb{% endgeneration %}",
	}
}

func TestLimitsDoNotChangeTheText(t *testing.T) {
	for _, source := range harmless() {
		want, err := unguarded(source, 3, "Say a")
		if got, guardErr := guarded(source, 3, "Say a"); err != nil || guardErr != nil || got != want {
			t.Errorf("%s:\ngot  %q, %v\nwant %q, %v", source, got, guardErr, want, err)
		}
	}
}

// want is the text of Jinja 3.1 with trim_blocks and lstrip_blocks, as in transformers.
func TestATagTrimsOnlyTheTextNextToIt(t *testing.T) {
	for _, c := range []struct{ source, want, legacy string }{
		{"{{ 1 }}{% if true %} {{ 2 }}{% endif %}", "1 2", "12"}, // as in Phi-4-mini-reasoning
		{"User: {{ 1 }}{%- if true %}{% endif %}", "User: 1", "User:1"},
		{"{% if true -%}{{ 1 }} a{% endif %}", "1 a", "1a"},
		{"{% if true %}{{ 1 }}\n{% endif %}a", "1\na", "1a"},
		{"a\n  {{ 1 }}{# b #}", "a\n  1", "a\n1"},
		{"  {% if true %}{##}\n  {%- raw %}{{ a }}{{ b }}{% endraw %}{% endif %}\nc", "{{ a }}{{ b }}c", "{{ a }}{{ b }}c"},
	} {
		compiled, err := Compile(c.source)
		if err != nil {
			t.Fatal(err)
		}
		for legacy, want := range map[bool]string{false: c.want, true: c.legacy} {
			compiled.Legacy = legacy
			if got, err := compiled.Render(nil, 0); got != want || err != nil {
				t.Errorf("%q, legacy %v: %q, %v; want %q", c.source, legacy, got, err, want)
			}
		}
	}
}

// The templates have the costliest habits of published ones.
func TestLongChatsAreWithinTheLimits(t *testing.T) {
	for _, source := range []string{
		"{% for m in messages %}{{ '<|' + m.role + '|>' + m.content.split('</think>')[-1].lstrip('\n')|trim|replace('\n\n', '\n') + '<|end|>' }}{% endfor %}",
		"{% for m in messages %}{% if messages[loop.index:]|length and messages[messages|length - 1].role %}{{ m|tojson }}{% endif %}{% endfor %}",
		"{% set ns = namespace(out='') %}{% for m in messages %}{% set ns.out = ns.out ~ m.content %}{% endfor %}{{ ns.out }}",
		"{% for m in messages %}{% for later in messages[loop.index:] %}{% if later.role == 'tool' %}t{% endif %}{% endfor %}{{ m.content }}{% endfor %}",
	} {
		for n, bytes := range map[int]int{500: 2000, 2: 8 << 20} {
			if text, err := guarded(source, n, strings.Repeat("some word\n", bytes/10)); err != nil || len(text) < bytes/2 {
				t.Errorf("%s with %d messages: %d bytes, %v", source, n, len(text), err)
			}
		}
	}
}

// FuzzRender checks that no template allocates beyond the budget, and that the limits change no text.
func FuzzRender(f *testing.F) {
	for _, source := range append(harmless(), runaways()...) {
		if _, rest, _ := strings.Cut(source, "{% for"); len(source) < 300 && !strings.Contains(rest, "range(50)") && !strings.Contains(source, "f(60)") {
			f.Add(source)
		}
	}
	f.Add("{{ (4/2)|string|length }} {{ 'nan'|float }} {{ ['a\\n'] }} {{ none }} Llama 3.1")
	// The date, the order of keywords, the names of functions, filters that follow Jinja rather than the library, and slices with steps or huge bounds.
	mayDiffer := regexp.MustCompile(`(?s)strftime_now|dictsort|map.*upper|(dict|namespace)\W[^)]*=[^)]*=|range[^(]|:[^\]]*:|:.*(\d{6}|\*\*|\de)|(\d{6}|\*\*|\de).*:`)
	f.Fuzz(func(t *testing.T, source string) {
		var err error
		if n := allocating(func() { _, err = guarded(source, 2, "a b") }); n > 4*maxAllocated {
			t.Fatalf("allocated %d MiB", n>>20)
		}
		if err != nil || mayDiffer.MatchString(source) {
			return
		}
		got, err := guardedInLibraryNotation(source, 2, "a b")
		if err != nil {
			return
		}
		if want, err := unguarded(source, 2, "a b"); err == nil && got != want {
			t.Fatalf("got %q, want %q", got, want)
		}
	})
}
