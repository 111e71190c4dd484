package serve

import (
	"encoding/binary"
	"maps"
	"math"
	"net/http"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// openAIError is an error in the form of OpenAI's API.
type openAIError struct {
	Message string  `json:"message"`
	Type    string  `json:"type"`
	Param   *string `json:"param"`
	Code    *string `json:"code"`
}

func newOpenAIError(status int, field string, err error) openAIError {
	e := openAIError{Message: err.Error(), Type: "invalid_request_error"}
	if field != "" {
		e.Param = &field
	}
	switch {
	case status == http.StatusTooManyRequests:
		e.Type = "rate_limit_error"
	case status >= http.StatusInternalServerError:
		e.Type = "server_error"
	}
	return e
}

func modelObject(in *instance) map[string]any {
	return map[string]any{"id": in.conf.Name, "object": "model", "created": in.loaded.Unix(), "owned_by": "lockstep", "weights_sha256": in.SHA256()}
}

func listModels(c *call) error {
	return c.reply(http.StatusOK, map[string]any{"object": "list", "data": []any{modelObject(c.model)}})
}

func retrieveModel(c *call) error { return c.reply(http.StatusOK, modelObject(c.model)) }

type embeddingRequest struct {
	Model      string `json:"model"`
	Input      any    `json:"input"`
	Encoding   string `json:"encoding_format"`
	Dimensions int    `json:"dimensions"`
	// InputType selects one of the model's named prompts, which is prepended to each text.
	InputType string `json:"input_type"`
}

func (embeddingRequest) unapplied() unapplied { return unapplied{"user": nil} }

// texts validates the request and returns the texts to embed.
func (r *embeddingRequest) texts(in *instance) ([]any, error) {
	texts, ok := r.Input.([]any)
	if !ok {
		texts = []any{r.Input}
	}
	switch size := in.outputs[0].Size; {
	case len(texts) == 0 || slices.ContainsFunc(texts, func(v any) bool { _, ok := v.(string); return !ok }):
		return nil, badField("input", "expected a string or an array of strings; token ids are not supported")
	case r.Encoding != "" && r.Encoding != "float" && r.Encoding != "base64":
		return nil, badField("encoding_format", "%q is not supported; expected float or base64", r.Encoding)
	case r.Dimensions != 0 && r.Dimensions != size:
		return nil, badField("dimensions", "%d is not supported, because the model's embeddings have %d dimensions", r.Dimensions, size)
	}
	return texts, in.checkName(r.Model)
}

// data returns the settings for encoding the texts with the prompt that the request's input_type selects.
func (r *embeddingRequest) data(in *instance, fields *fieldCheck) (*shard.Manifest, error) {
	data, err := in.DataWithPrompt(r.InputType)
	if err != nil && !hasPrompts(in.Prompts()) { // The model has no prompts, so the input type makes no difference.
		fields.ignore("input_type")
		return in.Data(), nil
	}
	if err != nil {
		return nil, badField("input_type", "%v", err)
	}
	if data.Input.Features[0].Unpooled != in.Data().Input.Features[0].Unpooled {
		// The model excludes the prompt's tokens from pooling, and their number is built into the network. This prompt
		// would therefore need a different network than the one that is loaded.
		return nil, badField("input_type", "this model excludes its prompt from pooling, so the prompt is fixed when the server starts; start a server with --prompt %s", r.InputType)
	}
	return data, nil
}

func hasPrompts(prompts map[string]string) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(prompts)), func(p string) bool { return p != "" })
}

// embeddings handles requests to /v1/embeddings.
func embeddings(c *call) error {
	if !c.model.embeds() {
		return badField("model", "%s is not a text embedding model", c.model.conf.Name)
	}
	var request embeddingRequest
	var fields fieldCheck
	r, err := c.model.apply(c.request.Context(), func() (in input, err error) {
		if countValues(c.body, anyDepth) > c.model.conf.Records+maxValues {
			return in, c.model.tooMany()
		}
		if err = fields.decodeRequest(c.body, &request); err == nil {
			in.values, err = request.texts(c.model)
		}
		if err == nil && request.InputType != "" {
			in.data, err = request.data(c.model, &fields)
		}
		return in, err
	})
	if err == nil {
		err = r.invalid("input")
	}
	if err != nil {
		return err
	}
	data := make([]any, len(r.predictions))
	for i, p := range r.predictions {
		var embedding any = p.Values
		if request.Encoding == "base64" {
			var raw []byte // The JSON encoder writes a []byte as base64.
			for _, v := range p.Values {
				raw = binary.LittleEndian.AppendUint32(raw, math.Float32bits(float32(v)))
			}
			embedding = raw
		}
		data[i] = map[string]any{"object": "embedding", "index": i, "embedding": embedding}
	}
	response := map[string]any{"object": "list", "model": c.model.conf.Name, "weights_sha256": c.model.SHA256(),
		"data": data, "usage": map[string]int{"prompt_tokens": r.tokens, "total_tokens": r.tokens}}
	if warnings := append(fields.warnings, r.warnings("input")...); warnings != nil {
		response["warnings"] = warnings
	}
	return c.reply(http.StatusOK, response)
}
