package language

import (
	"encoding/json"
	"regexp"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/tokenizer"
)

// callForm describes one syntax in which language models write tool calls.
type callForm struct {
	start, end string
	// parse parses the text after the start tag, and returns the calls and the remaining text. It returns no calls if
	// the text is malformed.
	parse func(text string, tools tokenizer.JSON) (calls []toolCall, rest string)
}

func callForms() []callForm {
	return []callForm{{ToolCallStart, toolCallEnd, parseJSONCall}, {ToolCallStart, toolCallEnd, parseXMLCall},
		{"<|tool_call>", "<tool_call|>", parseGemmaCall}, {"<|tool_call|>", "<|/tool_call|>", parseCallList}}
}

// parseJSONCall reads a call in the Hermes form: {"name": …, "arguments": {…}}.
func parseJSONCall(text string, _ tokenizer.JSON) ([]toolCall, string) {
	calls := make([]toolCall, 1)
	rest := decodeStrictly(text, &calls[0])
	return calls, rest
}

// parseCallList parses a JSON list of calls in the Hermes form, as Phi-4-mini writes them.
func parseCallList(text string, _ tokenizer.JSON) (calls []toolCall, rest string) {
	rest = decodeStrictly(text, &calls)
	return calls, rest
}

// decodeStrictly decodes the JSON value at the start of a text, and rejects unknown fields. It returns the remaining
// text, or an empty string on error.
func decodeStrictly(text string, to any) string {
	d := json.NewDecoder(strings.NewReader(text))
	d.DisallowUnknownFields()
	if d.Decode(to) != nil {
		return ""
	}
	return text[d.InputOffset():]
}

var (
	xmlFunction  = regexp.MustCompile(`^\s*<function=([^<>\n]+)>`)
	xmlParameter = regexp.MustCompile(`(?s)^\s*<parameter=([^<>\n]+)>\n?(.*?)\n?</parameter>`)
)

// parseXMLCall reads a call of Qwen3.5: <function=NAME><parameter=KEY>VALUE</parameter></function>.
func parseXMLCall(text string, tools tokenizer.JSON) ([]toolCall, string) {
	function := xmlFunction.FindStringSubmatch(text)
	if function == nil {
		return nil, ""
	}
	var members []string
	text, isString := text[len(function[0]):], stringParameters(tools, function[1])
	for m := xmlParameter.FindStringSubmatch(text); m != nil; m = xmlParameter.FindStringSubmatch(text) {
		value, isPython := map[string]string{"True": "true", "False": "false", "None": "null"}[m[2]]
		if !isPython {
			value = m[2]
		}
		// This syntax writes strings without quotes, so add them.
		if isString[m[1]] || !json.Valid([]byte(value)) || strings.HasPrefix(value, `"`) {
			value = quoteJSON(m[2])
		}
		members, text = append(members, quoteJSON(m[1])+": "+value), text[len(m[0]):]
	}
	rest, closed := strings.CutPrefix(strings.TrimLeft(text, " \n"), "</function>")
	if !closed {
		return nil, ""
	}
	return []toolCall{{Name: function[1], Arguments: tokenizer.JSON("{" + strings.Join(members, ", ") + "}")}}, rest
}

// listedTools extracts the tool definitions that a Qwen3.5 prompt lists after <tools>. They must be recovered from the
// prompt, because workers have only the tokens of a record.
func listedTools(prompt string) tokenizer.JSON {
	var tools []string
	for _, listed := range strings.Split(prompt, "<tools>")[1:] {
		var tool json.RawMessage
		for d := json.NewDecoder(strings.NewReader(listed)); d.Decode(&tool) == nil; {
			tools = append(tools, string(tool))
		}
	}
	return tokenizer.JSON("[" + strings.Join(tools, ",") + "]")
}

// stringParameters reports, for each parameter of the named function, whether the tool definitions declare it as a
// string.
func stringParameters(tools tokenizer.JSON, name string) map[string]bool {
	type function struct {
		Name       string
		Parameters struct{ Properties map[string]struct{ Type any } }
	}
	var list []struct {
		function
		Function function
	}
	_ = json.Unmarshal([]byte(tools), &list) // Ignore the error: Unmarshal still decodes the parts that match.
	is := map[string]bool{}
	for _, tool := range list {
		for _, f := range []function{tool.function, tool.Function} {
			for key, p := range f.Parameters.Properties {
				is[key] = is[key] || f.Name == name && p.Type == "string"
			}
		}
	}
	return is
}

// gemmaQuote is the token that Gemma 4 writes instead of quotation marks around strings in a tool call.
const gemmaQuote = `<|"|>`

var (
	gemmaFunction = regexp.MustCompile(`^call:([^{}<\s]+)`)
	// gemmaToken matches the next token of a Gemma 4 call's arguments: a string, a key, or anything else.
	gemmaToken = regexp.MustCompile(`(?s)^\s*(?:<\|"\|>(.*?)<\|"\|>|([^<{}[\],:]+):|[^<{}[\],:]+|[{}[\],:])`)
)

// parseGemmaCall parses a Gemma 4 tool call, call:NAME{KEY:VALUE,…}. The arguments are like JSON, but keys are unquoted
// and strings are enclosed in gemmaQuote.
func parseGemmaCall(text string, _ tokenizer.JSON) ([]toolCall, string) {
	function := gemmaFunction.FindStringSubmatch(text)
	if function == nil {
		return nil, ""
	}
	var arguments strings.Builder
	text = text[len(function[0]):]
	for m := gemmaToken.FindStringSubmatch(text); m != nil; m = gemmaToken.FindStringSubmatch(text) {
		switch token := strings.TrimSpace(m[0]); {
		case strings.HasPrefix(token, gemmaQuote):
			arguments.WriteString(quoteJSON(m[1]))
		case m[2] != "":
			arguments.WriteString(quoteJSON(strings.TrimSpace(m[2])) + ":")
		case token == "None": // Early chat templates wrote null as None.
			arguments.WriteString("null")
		default:
			arguments.WriteString(token)
		}
		text = text[len(m[0]):]
	}
	return []toolCall{{Name: function[1], Arguments: tokenizer.JSON(arguments.String())}}, text
}

func quoteJSON(s string) string {
	var b strings.Builder
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	_ = e.Encode(s) // Encoding a string into a strings.Builder cannot fail.
	return strings.TrimSuffix(b.String(), "\n")
}
