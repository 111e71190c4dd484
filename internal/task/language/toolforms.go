package language

import (
	"encoding/json"
	"regexp"
	"strings"

	"github.com/lockstep-ml/lockstep/pkg/tokenizer"
)

// callForm is one way in which models write tool calls.
type callForm struct {
	start, end string
	// parse reads what follows start, and returns the text behind it. It returns no calls if that is malformed.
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

// parseCallList reads a list of such calls, as Phi-4-mini writes it.
func parseCallList(text string, _ tokenizer.JSON) (calls []toolCall, rest string) {
	rest = decodeStrictly(text, &calls)
	return calls, rest
}

// decodeStrictly decodes the JSON value that begins a text, and returns the rest, or "" after an error.
func decodeStrictly(text string, to any) string {
	d := json.NewDecoder(strings.NewReader(text))
	if d.DisallowUnknownFields(); d.Decode(to) != nil {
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
		if isString[m[1]] || !json.Valid([]byte(value)) || strings.HasPrefix(value, `"`) { // strings have no quotes here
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

// listedTools returns the tools that a prompt of Qwen3.5 lists after <tools>. Workers have only the tokens of a record.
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

// stringParameters returns for the parameters of a function whether the tools say that they are strings.
func stringParameters(tools tokenizer.JSON, name string) map[string]bool {
	type function struct {
		Name       string
		Parameters struct{ Properties map[string]struct{ Type any } }
	}
	var list []struct {
		function
		Function function
	}
	_ = json.Unmarshal([]byte(tools), &list) // it decodes what fits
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

// gemmaQuote stands on both sides of a string in a call of Gemma 4.
const gemmaQuote = `<|"|>`

var (
	gemmaFunction = regexp.MustCompile(`^call:([^{}<\s]+)`)
	gemmaToken    = regexp.MustCompile(`(?s)^\s*(?:<\|"\|>(.*?)<\|"\|>|([^<{}[\],:]+):|[^<{}[\],:]+|[{}[\],:])`) // a string, a key, or another token
)

// parseGemmaCall reads a call of Gemma 4: call:NAME{KEY:VALUE,…}. That is JSON with bare keys and other quotes.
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
		case token == "None": // as the first templates wrote null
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
	_ = e.Encode(s) // a string and a Builder cannot fail
	return strings.TrimSuffix(b.String(), "\n")
}
