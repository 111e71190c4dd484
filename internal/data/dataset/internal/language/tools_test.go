package language

import (
	"encoding/json"
	"testing"
)

// Removing padding leaves valid JSON, which has no padding left.
func FuzzPadding(f *testing.F) {
	f.Add(`{"name": "f", "parameters": {"properties": {"a": {"items": {"properties": {}}}, "b": null}}}`, `{"arguments": {"a": [{"c": null}], "b": null}}`)
	f.Add(`{"function": {"parameters": "[null]"}}`, `{"function": {"arguments": "{\"\\\"\": null}"}}`)
	f.Fuzz(func(t *testing.T, tool, call string) {
		if !json.Valid([]byte(tool)) || !json.Valid([]byte(call)) {
			return
		}
		clean := func(tool, call value) (value, value, bool) {
			var p padding
			tool = p.removeFromSchema(tool)
			_, schema := signatureOf(tool)
			call = p.removeFromCall(call, schema)
			return tool, call, p.found
		}

		cleanTool, cleanCall, _ := clean(value(tool), value(call))
		if !json.Valid(cleanTool) || !json.Valid(cleanCall) {
			t.Fatalf("invalid JSON: %s and %s", cleanTool, cleanCall)
		}
		if _, _, found := clean(cleanTool, cleanCall); found {
			t.Errorf("padding is left in %s and %s", cleanTool, cleanCall)
		}
	})
}
