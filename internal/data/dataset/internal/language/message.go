package language

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/internal/tokenizer"
)

// addTextOrMessages appends the value of key to e.Messages. The value is either a text, which becomes one message with
// the given role, or a list of messages. isText reports which of the two it was.
func (e *example) addTextOrMessages(object fields, key, role string) (isText bool, _ error) {
	text, ok := contentOf(object[key])
	if !ok || e.holdsMessageList(object[key], key, role) {
		return false, e.addMessages(object, key, role)
	}

	object.take(key)
	e.Messages = append(e.Messages, tokenizer.Message{Role: role, Content: text})
	return true, nil
}

// addMessages appends the list of messages under key to e.Messages. role is "user" if the list is a prompt, "assistant"
// if it is a completion, and "" if it is a whole conversation.
func (e *example) addMessages(object fields, key, role string) error {
	list, _ := listOf(e.fromPython(object.take(key)))
	switch {
	case len(list) > 0:
	case role != "":
		return fmt.Errorf("%q is missing, or is not a string", key)
	default:
		return fmt.Errorf(`%q must be a list like [{"role": "user", "content": "…"}, {"role": "assistant", "content": "…"}]`, key)
	}

	e.listed = e.listed || role != "assistant"
	for i, item := range list {
		object := objectOf(item)
		m, off, err := e.readMessage(object)
		if err != nil {
			return fmt.Errorf("message %d: %w", i+1, err)
		}
		// Loss annotations in a prompt do not matter, because a prompt never contributes to the loss.
		if role != "user" && e.masks(off) {
			m.NoLoss = true
			e.Masks = append(e.Masks, off)
		}
		e.Messages = append(e.Messages, m)
		e.noteUnread(key+"[].", object)
	}
	return nil
}

// holdsMessageList reports whether a JSON string is a serialized list of messages that should be parsed as such. That
// is the case for a prompt that does not end with an answer, and for a completion that begins with one. Any other list
// is left as text, because it may be something that the user is asking about. Before version 7 of data.rules, every
// list is left as text.
func (e *example) holdsMessageList(given value, key, role string) bool {
	if !bytes.HasPrefix(given, []byte(`"[`)) {
		return false
	}

	list, _ := listOf(fromPython(given))
	var roles []string
	for _, item := range list {
		var probe example
		m, _, err := probe.readMessage(objectOf(item))
		if err != nil || probe.LooseRole && !e.rules.LooseRoles() {
			return false
		}
		roles = append(roles, m.Role)
	}

	if len(roles) == 0 || role == "user" && roles[len(roles)-1] == "assistant" || role == "assistant" && roles[0] != role {
		return false
	}
	return e.revise(e.rules.MessagesInStrings(), fmt.Sprintf("the list of messages in %q is read as plain text", key))
}

// roleOf maps a role name of OpenAI's API or of ShareGPT to the name that chat templates use. It returns "" for an
// unknown role.
func roleOf(name string) string {
	switch name {
	case "system", "developer":
		return "system"
	case "user", "human":
		return "user"
	case "assistant", "gpt", "chatgpt", "bing", "bard", "model", "function_call":
		return "assistant"
	case "tool", "function", "observation", "function_response", "ipython":
		return "tool"
	}
	return ""
}

// readMessage parses one message. The second result is the JSON key that excludes the message from the loss, or "" if
// there is none.
func (e *example) readMessage(object fields) (m tokenizer.Message, off string, err error) {
	if object == nil {
		return m, "", errors.New(`expected an object with "role" and "content", or with "from" and "value"`)
	}
	written, _ := object.text(object.first("role", "from"))
	role := unicode15.ToLower(strings.TrimSpace(written))
	m.Role = roleOf(role)
	if m.Role == "" {
		return m, "", fmt.Errorf("the role %q is unknown; expected system, user, assistant or tool, or ShareGPT's human, gpt, function_call or observation", wording.Clip(written))
	}
	e.LooseRole = e.LooseRole || role != written
	e.Novel = e.Novel || role == "ipython"
	if off, err = e.readMarks(object, m.Role); err != nil {
		return m, "", err
	}
	switch m.Role {
	case "assistant":
		err = readAnswer(object, &m)
	case "tool":
		m.Name, _ = textOf(object.take("name"))
		m.ToolCallID, _ = textOf(object.take("tool_call_id"))
	}
	key := object.first("content", "value")
	switch content := object.take(key); {
	case err != nil:
	case !object.lacks("tool_calls"):
		err = errors.New(`only a message with the role "assistant" may have "tool_calls"`)
	case content == nil && m.ToolCalls == "":
		err = fmt.Errorf("%q is missing", key)
	case content == nil:
	case role == "function_call":
		m.ToolCalls = callsOf(content)
		if m.ToolCalls == "" {
			err = errors.New(`a function_call must hold JSON like {"name": "…", "arguments": {…}}, or a list of such calls`)
		}
	default:
		err = e.readContent(content, &m)
	}
	return m, off, err
}

// readAnswer reads the fields that only assistant messages have: tool calls and reasoning.
func readAnswer(object fields, m *tokenizer.Message) (err error) {
	key := object.first("tool_calls", "function_call")
	given := object.take(key)
	m.ToolCalls = callsOf(given)
	if m.ToolCalls == "" && !isEmpty(unquoted(given)) {
		return fmt.Errorf(`%q must be a list like [{"function": {"name": "…", "arguments": {…}}}]`, key)
	}
	m.Reasoning, err = object.text("reasoning_content")
	return err
}

// callsOf returns the tool calls in v as a JSON list. v may be a list or a single call. For other values, callsOf
// returns "".
func callsOf(v value) tokenizer.JSON {
	if one := unquoted(v); objectOf(one) != nil {
		return joined([]value{one})
	}
	calls, _ := listOf(v)
	return joined(calls)
}

// readContent reads the content of a message into m. The content is a string, or a list of parts whose texts are joined
// with line breaks. An answer may also contain LLaMA-Factory's parts for reasoning and tool calls. A tool result may be
// any JSON value.
func (e *example) readContent(content value, m *tokenizer.Message) error {
	var ok bool
	m.Content, ok = contentOf(content)
	if ok {
		return nil
	}
	parts, ok := listOf(content)
	if len(parts) == 0 && m.Role == "tool" {
		m.Content = string(content)
		return nil
	} else if !ok {
		return errors.New("the content is not a string or a list of text parts")
	}
	var texts []string
	calls, _ := listOf(value(m.ToolCalls))
	for i, item := range parts {
		part := objectOf(item)
		kind, _ := textOf(part["type"])
		given := part[part.first("text", "value")]
		if given == nil && m.Role != "tool" { // torchtune stores the text of a part under "content".
			given, e.Novel = part["content"], true
		}
		text, ok := textOf(given)
		if !ok && m.Role != "tool" {
			text, ok = contentOf(given)
		}
		switch {
		case strings.Contains(kind, "image"), strings.Contains(kind, "audio"), strings.Contains(kind, "video"):
			return fmt.Errorf("the content has a part of type %q; %s", wording.Clip(kind), textOnly)
		case ok && (kind == "text" || kind == "input_text" || kind == "output_text"):
			texts = append(texts, text)
		case ok && kind == "reasoning" && m.Role == "assistant":
			m.Reasoning += text
		case kind == "tool_call" && m.Role == "assistant" && objectOf(unquoted(given)) != nil:
			calls = append(calls, unquoted(given))
		case m.Role == "tool":
			m.Content = string(content)
			return nil
		default:
			return fmt.Errorf(`part %d of the content has the type %s; expected {"type": "text", "text": "…"}`, i+1, cmp.Or(wording.Clip(kind), "none"))
		}
	}
	m.Content, m.ToolCalls = strings.Join(texts, "\n"), joined(calls)
	return nil
}
