package tokenizer

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ardanlabs/jinja"

	"github.com/lockstep-ml/lockstep/internal/tokenizer/internal/template"
)

// ErrToolsDropped is returned if a chat template omits or rejects the tool definitions, tool calls or tool results of a
// conversation. The caller must use a template that supports them.
var ErrToolsDropped = errors.New("the chat template does not render")

// JSON is the raw text of a JSON value, or "" for no value. It is used instead of a map because it preserves the order
// of keys, which affects the tokens.
type JSON string

// MarshalJSON returns the raw JSON text, or null if j is empty.
func (j JSON) MarshalJSON() ([]byte, error) { return []byte(cmp.Or(j, "null")), nil }

// UnmarshalJSON stores the raw text of a JSON value. It stores "" for null and for an empty list.
func (j *JSON) UnmarshalJSON(text []byte) error {
	*j = JSON(text)
	if *j == "null" || len(text) > 1 && text[0] == '[' && strings.TrimSpace(string(text[1:])) == "]" {
		*j = ""
	}
	return nil
}

// With returns a copy of c that passes two JSON values to the template. The first is a list of the JSON schemas of the
// tools that the model may call. The second is an object of extra template variables, such as {"enable_thinking":
// false}. Either may be "".
func (c *Chat) With(tools, arguments JSON) (*Chat, error) {
	with := *c
	with.tools, with.arguments = tools, arguments
	values := map[string]jinja.Value{}
	if err := with.addSettings(values); err != nil {
		return nil, err
	}
	if !values["tools"].IsTruthy() {
		with.tools = ""
	}
	return &with, nil
}

// addSettings adds the tool definitions and the extra variables from [Chat.With] to the given template variables. Their
// JSON is parsed again for each rendering, because a template may modify them.
func (c *Chat) addSettings(values map[string]jinja.Value) error {
	if c.arguments != "" {
		all, err := template.ParseJSON(string(c.arguments))
		if err != nil || !all.IsDict() {
			return unexpected("the template arguments (chat_template_kwargs)", `an object such as {"enable_thinking": false}`, err)
		}
		for _, name := range all.AsDict().Keys {
			if slices.Contains([]string{"messages", "tools", "add_generation_prompt"}, name) || strings.HasPrefix(name, "_") {
				return fmt.Errorf("the chat template variable %q is reserved. Remove it from chat_template_kwargs in your data or "+
					"request, or from data.template_arguments in the job", name)
			}
			values[name] = all.AsDict().Data[name]
		}
	}
	values["tools"] = jinja.None()
	if c.tools == "" {
		return nil
	}
	tools, err := template.ParseJSON(string(c.tools))
	if err != nil || !isListOfObjects(tools) {
		return unexpected("the tools", `a list like [{"type": "function", "function": {"name": "…", "parameters": {…}}}]`, err)
	}
	values["tools"] = tools
	return nil
}

func unexpected(what, want string, cause error) error {
	if cause != nil {
		return fmt.Errorf("%s must be %s: %w", what, want, cause)
	}
	return fmt.Errorf("%s must be %s", what, want)
}

func isListOfObjects(v jinja.Value) bool {
	return v.IsList() && !slices.ContainsFunc(v.AsList().Items, func(item jinja.Value) bool { return !item.IsDict() })
}

// member returns the value of key in object. It returns Jinja's none if object is not a dict or lacks the key.
func member(object jinja.Value, key string) jinja.Value {
	if object.IsDict() {
		if v, ok := object.AsDict().Get(key); ok {
			return v
		}
	}
	return jinja.None()
}

// toolCall is an element of Message.ToolCalls.
type toolCall struct {
	name          string
	id, arguments jinja.Value
}

func parseCalls(text JSON) (calls []toolCall, err error) {
	if text == "" {
		return nil, nil
	}
	list, err := template.ParseJSON(string(text))
	if err != nil || !isListOfObjects(list) {
		return nil, unexpected("the tool calls", `a list like [{"function": {"name": "…", "arguments": {…}}}]`, err)
	}
	for i, item := range list.AsList().Items {
		function := item
		if inner := member(item, "function"); inner.IsDict() {
			function = inner
		}
		name, arguments := member(function, "name"), member(function, "arguments")
		if arguments.IsNone() {
			arguments = member(function, "parameters") // Llama calls the arguments "parameters".
		}
		if arguments.IsNone() || arguments.IsString() && strings.TrimSpace(arguments.AsString()) == "" {
			arguments = jinja.NewDict()
		} else if arguments.IsString() {
			arguments, err = template.ParseJSON(arguments.AsString())
		}
		switch {
		case !name.IsString() || name.AsString() == "":
			return nil, fmt.Errorf(`tool call %d has no "name"`, i+1)
		case err != nil || !arguments.IsDict():
			return nil, unexpected(fmt.Sprintf("the arguments of tool call %d", i+1), "a JSON object, or a string that holds one", err)
		}
		calls = append(calls, toolCall{name.AsString(), member(item, "id"), arguments})
	}
	return calls, nil
}

// callStyle describes the form in which a template expects a message with tool calls. The zero value is the form that
// transformers documents, which most templates use. DeepSeek's templates expect the form of OpenAI's API, with null
// content and with the arguments as a JSON string.
type callStyle struct{ nullContent, textArguments bool }

// findCallStyle renders a test conversation in each callStyle, and returns the first style that works. A style works if
// the tool call appears in the output and its arguments are not printed as a Python dict.
func (c *Chat) findCallStyle() callStyle {
	probe := []Message{{Role: "user", Content: "a"}, {Role: "assistant", ToolCalls: `[{"id": "123456789", "name": "probe_name", "arguments": {"probe_key": 1}}]`}}
	for _, style := range []callStyle{{false, false}, {true, false}, {false, true}, {true, true}} {
		styled := *c
		styled.templateTraits = &templateTraits{func() callStyle { return style }, c.endTokens}
		if text, _ := styled.Render(probe, false); strings.Contains(text, "probe_name") && !strings.Contains(text, "{'probe_key'") {
			return style
		}
	}
	return callStyle{}
}

// messageValue converts a message to the Jinja dict that chat templates expect.
func (c *Chat) messageValue(m Message) (jinja.Value, error) {
	value := jinja.NewDict()
	message := value.AsDict()
	message.Set("role", jinja.NewString(m.Role))
	message.Set("content", jinja.NewString(m.Content))
	for _, field := range [][2]string{{"reasoning_content", m.Reasoning}, {"tool_call_id", m.ToolCallID}, {"name", m.Name}} {
		if field[1] != "" {
			message.Set(field[0], jinja.NewString(field[1]))
		}
	}
	calls, err := parseCalls(m.ToolCalls)
	if len(calls) == 0 {
		return value, err
	}
	style := c.callStyle()
	if style.nullContent && m.Content == "" {
		message.Set("content", jinja.None())
	}
	list := make([]jinja.Value, len(calls))
	for i, call := range calls {
		if style.textArguments {
			call.arguments = jinja.NewString(template.JSON(call.arguments))
		}
		function := jinja.NewDict()
		function.AsDict().Set("name", jinja.NewString(call.name))
		function.AsDict().Set("arguments", call.arguments)
		list[i] = jinja.NewDict()
		if !call.id.IsNone() {
			list[i].AsDict().Set("id", call.id)
		}
		list[i].AsDict().Set("type", jinja.NewString("function"))
		list[i].AsDict().Set("function", function)
	}
	message.Set("tool_calls", jinja.NewList(list))
	return value, nil
}

// renderChecked is like Render, but returns an error if the template silently drops the tool definitions, the tool
// calls or the tool results. It detects that by changing each of them and checking that the rendered text changes too.
func (c *Chat) renderChecked(messages []Message, generationPrompt bool) (string, error) {
	bare, noCalls, otherResults := *c, slices.Clone(messages), slices.Clone(messages)
	bare.tools = ""
	for i, m := range messages {
		calls, err := parseCalls(m.ToolCalls)
		if err != nil {
			return "", fmt.Errorf("message %d: %w", i+1, err)
		}
		if len(calls) > 0 {
			noCalls[i].ToolCalls = ""
		}
		if m.Role == "tool" {
			otherResults[i].Content += "?"
		}
	}
	hasCalls, hasResults := !slices.Equal(messages, noCalls), !slices.Equal(messages, otherResults)
	text, err := c.Render(messages, generationPrompt)
	same := func(c *Chat, messages []Message) bool {
		other, err := c.Render(messages, generationPrompt)
		return err == nil && other == text
	}
	switch {
	case err != nil && (hasCalls || hasResults) && !errors.Is(err, ErrTemplateLimit):
		return "", fmt.Errorf("%w this conversation with tools (%w)", ErrToolsDropped, err)
	case err != nil:
		return "", err
	case c.tools != "" && same(&bare, messages):
		return "", fmt.Errorf("%w the tools, so the model would not see them", ErrToolsDropped)
	case hasCalls && same(c, noCalls):
		return "", errCallsDropped
	case hasResults && same(c, otherResults):
		return "", fmt.Errorf("%w the results of tools, so the model would not see them", ErrToolsDropped)
	}
	return text, nil
}

var errCallsDropped = fmt.Errorf("%w the tool calls, so the model would not see them", ErrToolsDropped)
