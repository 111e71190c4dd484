package language

import (
	"bytes"
	"cmp"
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
)

// This file compares the tool calls of a conversation with the tools that it declares.
//
// Libraries such as Hugging Face Datasets give all records one schema. When they save JSON, each call therefore has the
// arguments of all other tools as null, and each tool has their parameters as null. We call these members padding. A
// model that is trained on padding learns to write it.

// checkTools removes the padding from the example's tools and tool calls, and lists the calls to unknown tools in
// e.Undeclared. It does nothing if the example declares no tools.
func (e *example) checkTools() {
	var p padding
	tools, _ := listOf(value(e.Tools))
	if len(tools) == 0 {
		return
	}

	declared := map[string]value{}
	for i, tool := range tools {
		tools[i] = p.removeFromSchema(tool)
		name, parameters := signatureOf(tools[i])
		declared[name] = parameters
	}

	messages := slices.Clone(e.Messages)
	for i, m := range messages {
		calls, _ := listOf(value(m.ToolCalls))
		for j, call := range calls {
			name, _ := textOf(functionOf(call)["name"])
			if parameters, ok := declared[name]; ok {
				calls[j] = p.removeFromCall(call, parameters)
			} else if name != "" {
				e.Undeclared = union(e.Undeclared, []string{strconv.Quote(wording.Clip(name))})
			}
		}
		messages[i].ToolCalls = joined(calls)
	}

	e.Padded = p.found
	switch {
	case !e.Padded:
	case e.rules.DropsPadding():
		e.Tools, e.Messages = joined(tools), messages
	default:
		e.Outdated = cmp.Or(e.Outdated, "the model is trained on null arguments that the tool does not declare")
	}
}

// functionOf returns the fields of a tool or a tool call, which OpenAI's format nests under "function".
func functionOf(v value) fields {
	object := objectOf(v)
	if inner := objectOf(object["function"]); inner != nil {
		return inner
	}
	return object
}

// signatureOf returns the name of a tool and the JSON schema of its arguments.
func signatureOf(tool value) (name string, schema value) {
	function := functionOf(tool)
	name, _ = textOf(function["name"])
	schema = unquoted(function[function.first("parameters", "input_schema")])
	if isEmpty(schema) {
		schema = value("{}")
	}
	// Datasets such as xLAM list the parameters directly, without the key "properties" around them.
	if object := objectOf(schema); !object.has("properties") && !refersToOthers(object) {
		schema = value(`{"properties": ` + string(schema) + "}")
	}
	return name, schema
}

// refersToOthers reports whether a JSON schema may declare members outside of its "properties".
func refersToOthers(schema fields) bool {
	return slices.ContainsFunc([]string{"$ref", "allOf", "anyOf", "oneOf", "patternProperties"}, schema.has)
}

// padding removes null members that belong to other tools, and records whether there were any.
type padding struct{ found bool }

// removeFromSchema returns a tool, or a part of its JSON schema, without the properties that are null.
func (p *padding) removeFromSchema(schema value) value {
	return rewriteMembers(schema, func(key string, member value) value {
		switch key {
		case "function", "parameters", "input_schema", "items":
			return p.removeFromSchema(member)
		case "properties":
			return rewriteMembers(member, func(_ string, property value) value {
				if string(property) == "null" {
					p.found = true
					return nil
				}
				return p.removeFromSchema(property)
			})
		}
		return member
	})
}

// removeFromCall returns a tool call without the null arguments that the schema of its arguments does not declare.
func (p *padding) removeFromCall(call, schema value) value {
	return rewriteMembers(call, func(key string, member value) value {
		switch key {
		case "function":
			return p.removeFromCall(member, schema)
		case "arguments", "parameters":
			if arguments := unquoted(member); objectOf(arguments) != nil {
				return p.removeFromValue(arguments, schema)
			}
		}
		return member
	})
}

// removeFromValue returns v without the null members that its JSON schema does not declare, at any depth. An object
// whose schema lists no properties may have any members, so it stays as it is.
func (p *padding) removeFromValue(v, schema value) value {
	keywords := objectOf(schema)
	var items []value
	if keywords.has("items") && json.Unmarshal(v, &items) == nil && len(items) > 0 {
		for i, item := range items {
			items[i] = p.removeFromValue(item, keywords["items"])
		}
		return value(joined(items))
	}

	properties := objectOf(keywords["properties"])
	if properties == nil || refersToOthers(keywords) {
		return v
	}
	return rewriteMembers(v, func(key string, member value) value {
		if string(member) == "null" && !properties.has(key) {
			p.found = true
			return nil
		}
		return p.removeFromValue(member, properties[key])
	})
}

// rewriteMembers replaces each member of the JSON object v with the result of f, or removes it if that is nil. The keys
// keep their order, which affects the tokens. If v is not an object or contains no null, it is returned unchanged.
func rewriteMembers(v value, f func(key string, member value) value) value {
	if !bytes.Contains(v, []byte("null")) {
		return v
	}
	d := json.NewDecoder(bytes.NewReader(v))
	if open, _ := d.Token(); open != json.Delim('{') {
		return v
	}

	var members []string
	for d.More() {
		token, _ := d.Token() // Ignore the error: Decode then fails too.
		var member value
		if d.Decode(&member) != nil {
			return v
		}
		key, _ := token.(string)
		if member = f(key, member); member != nil {
			quoted, _ := json.Marshal(key) // Marshaling a string cannot fail.
			members = append(members, string(quoted)+": "+string(member))
		}
	}
	return value("{" + strings.Join(members, ", ") + "}")
}
