package serve

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/format/parquetfile"
	"github.com/lockstep-ml/lockstep/internal/task"
	"github.com/lockstep-ml/lockstep/internal/task/answer"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// jsonLengthHeader is the HTTP header that gives the length of the JSON part of a body, when binary tensor data follows
// it.
const jsonLengthHeader = "Inference-Header-Content-Length"

// inferRequest is a request of the Open Inference Protocol.
type inferRequest struct {
	ID         string            `json:"id"`
	Parameters requestParameters `json:"parameters"`
	Inputs     []inputTensor     `json:"inputs"`
	Outputs    []requestedOutput `json:"outputs"`
}

// unapplied lists the model_name field, which KServe's client adds. It is ignored, because the URL path already selects
// the model.
func (inferRequest) unapplied() unapplied { return unapplied{"model_name": nil} }

type requestParameters struct {
	Binary bool `json:"binary_data_output"`
}

// contentTypes lists the content_type values that MLServer's client sends for plain numbers, strings and dates. They
// need no special handling, so they are accepted.
var contentTypes = []string{`"np"`, `"pd"`, `"str"`, `"datetime"`}

func (requestParameters) unapplied() unapplied {
	return unapplied{"content_type": contentTypes}
}

type requestedOutput struct {
	Name       string           `json:"name"`
	Parameters outputParameters `json:"parameters"`
}

type outputParameters struct {
	Binary         *bool `json:"binary_data"`
	Classification int   `json:"classification"`
}

func (outputParameters) unapplied() unapplied { return unapplied{"shared_memory_region": {`""`}} }

type inferResponse struct {
	Name       string `json:"model_name"`
	Version    string `json:"model_version"`
	ID         string `json:"id,omitempty"`
	Parameters struct {
		// Warnings has one warning per line, because the protocol does not allow an array as a parameter value.
		Warnings string `json:"warnings"`
	} `json:"parameters,omitzero"`
	Outputs []tensor `json:"outputs"`
}

func serverMetadata(c *call) error {
	return c.reply(http.StatusOK, map[string]any{"name": "lockstep", "version": buildinfo.Version(), "extensions": []string{"binary_tensor_data"}})
}

func modelReady(c *call) error {
	return c.reply(http.StatusOK, map[string]any{"name": c.model.conf.Name, "ready": true})
}

func modelMetadata(c *call) error {
	inputs, outputs := []tensor{}, []tensor{}
	for _, column := range c.model.columns {
		t := tensor{Name: column.Name, Datatype: typeBytes, Shape: append([]int{-1}, column.Shape...)}
		if column.Type == "number" {
			t.Datatype = typeFloat
		} else if column.Shape != nil {
			t.Datatype = "INT64"
		}
		inputs = append(inputs, t)
	}
	for _, o := range c.model.outputTensors() {
		outputs = append(outputs, o.tensor)
	}
	return c.reply(http.StatusOK, map[string]any{"name": c.model.conf.Name, "versions": []string{c.model.SHA256()},
		"platform": "lockstep", "inputs": inputs, "outputs": outputs})
}

// outputTensor pairs the metadata of an output tensor with the prediction field that supplies its data.
type outputTensor struct {
	tensor
	field answer.Field
}

// outputTensors lists the output tensors that the model offers through the Open Inference Protocol.
func (s *signature) outputTensors() (all []outputTensor) {
	for _, f := range answer.Only(answer.Tensor, s.layout.Fields) {
		t := tensor{Name: f.Name, Datatype: typeBytes, Shape: []int{-1}}
		if f.Type == parquetfile.Float {
			t.Datatype = typeFloat
		}
		if f.Width > 0 {
			t.Shape = append(t.Shape, f.Width)
		}
		all = append(all, outputTensor{t, f})
	}
	return all
}

// infer handles an inference request of the Open Inference Protocol.
func infer(c *call) error {
	text, raw := c.body, []byte{}
	if header := c.request.Header.Get(jsonLengthHeader); header != "" {
		n, err := strconv.Atoi(header)
		if err != nil || n < 0 || n > len(text) {
			return badField(jsonLengthHeader, "%q is not a valid length, because the body has %d bytes", header, len(text))
		}
		text, raw = text[:n], text[n:]
	}
	var request inferRequest
	var fields fieldCheck
	var outputs []outputTensor
	r, err := c.model.apply(c.request.Context(), func() (in input, err error) {
		// Count the JSON values only down to this depth, which excludes the contents of the tensors' data arrays. Each
		// tensor's data is counted separately later.
		const dataDepth = 3
		if err = checkValues("body", text, dataDepth, maxValues+8*len(c.model.columns)); err != nil {
			return in, err
		}
		if err = fields.decodeRequest(text, &request); err != nil {
			return in, err
		}
		if outputs, err = request.choose(c.model.outputTensors()); err == nil {
			in.values, err = c.model.records(request.Inputs, raw)
		}
		// Drop the raw tensors, so that their memory can be freed while the request waits for its predictions.
		request.Inputs = nil
		return in, err
	})
	if err == nil {
		err = r.invalid("inputs")
	}
	if err != nil {
		return err
	}
	return request.respond(c, outputs, r.predictions, append(fields.warnings, r.warnings("inputs")...))
}

// choose returns the output tensors that the request asks for, or all of them if it lists none.
func (r *inferRequest) choose(all []outputTensor) (chosen []outputTensor, err error) {
	if len(r.Outputs) == 0 {
		return all, nil
	}
	var names []string
	for _, o := range all {
		names = append(names, o.Name)
	}
	for i, o := range r.Outputs {
		at := slices.Index(names, o.Name)
		switch {
		case at < 0:
			return nil, badField("outputs", "the model has no output %q; it has %s", o.Name, strings.Join(names, ", "))
		case slices.ContainsFunc(r.Outputs[:i], func(before requestedOutput) bool { return before.Name == o.Name }):
			return nil, badField("outputs", "names %q twice", o.Name)
		case o.Parameters.Classification != 0:
			return nil, badField("outputs", "the classification extension is not supported; ask for class or probabilities")
		}
		chosen = append(chosen, all[at])
	}
	return chosen, nil
}

func (r *inferRequest) respond(c *call, outputs []outputTensor, predictions []model.Prediction, warnings []string) error {
	response := inferResponse{Name: c.model.conf.Name, Version: c.model.SHA256(), ID: r.ID}
	response.Parameters.Warnings = strings.Join(warnings, "\n")
	var raw []byte
	anyBinary := false
	for i, o := range outputs {
		o.Shape[0], o.Data = len(predictions), []any{}
		for j := range predictions {
			o.Data = o.field.Elements(o.Data, answer.Row{Prediction: &predictions[j]})
		}
		// An output's own binary_data parameter overrides the default of the request.
		binary := r.Parameters.Binary
		if i < len(r.Outputs) && r.Outputs[i].Parameters.Binary != nil {
			binary = *r.Outputs[i].Parameters.Binary
		}
		if binary {
			raw, anyBinary = o.moveData(raw), true
		}
		o.dropNonFinite()
		response.Outputs = append(response.Outputs, o.tensor)
	}
	if !anyBinary {
		return c.reply(http.StatusOK, response)
	}
	text, err := json.Marshal(response)
	if err != nil {
		return err
	}
	c.Header().Set(jsonLengthHeader, strconv.Itoa(len(text)))
	return c.send(http.StatusOK, "application/octet-stream", append(text, raw...))
}

// records converts the request's input tensors, one per column, to a list of records. The byte slice holds the
// concatenated data of the tensors that are sent in binary form.
func (in *instance) records(inputs []inputTensor, raw []byte) (records []any, err error) {
	given := map[string]bool{}
	for i, t := range inputs {
		field := fmt.Sprintf("input %q", t.Name)
		// A binary tensor takes the next binary_data_size bytes after the JSON.
		var data []byte
		if size := t.Parameters.Size; size != nil {
			if *size < 0 || *size > len(raw) {
				return nil, badField(field, "binary_data_size is %d, but %d bytes of the body are left", *size, len(raw))
			}
			data, raw = raw[:*size], raw[*size:]
		}
		switch {
		case in.column(t.Name) == nil && !slices.Contains(in.optional, t.Name) || given[t.Name]:
			return nil, badField(field, "this input is unknown or repeated; the model reads %s", in.names())
		case data != nil && countValues(t.Data, 1) > 0 && string(t.Data) != "[]":
			return nil, badField(field, "the tensor has both data and binary_data_size; leave one out")
		case len(t.Shape) > maxRank && (in.kind != task.Arrays || len(t.Shape) > 1+len(in.column(t.Name).Shape)):
			return nil, badField(field, "the tensor has %d dimensions; expected at most %d", len(t.Shape), maxRank)
		case len(t.Shape) > 0 && t.Shape[0] > in.conf.Records:
			return nil, in.tooMany()
		}
		given[t.Name] = true
		values, err := in.columnValues(&t, data)
		switch {
		case err != nil:
			return nil, badField(field, "%v", err)
		case i > 0 && len(values) != len(records):
			return nil, badField(field, "the tensor has %d records, but %q has %d", len(values), inputs[0].Name, len(records))
		case in.kind == task.Image:
			records = values
			continue
		}
		// The first tensor creates the records, and each tensor then adds its column to them.
		for row, v := range values {
			if i == 0 {
				records = append(records, map[string]any{})
			}
			records[row].(map[string]any)[t.Name] = v
		}
	}
	if i := slices.IndexFunc(in.columns, func(c column) bool { return !given[c.Name] }); i >= 0 {
		return nil, badField(fmt.Sprintf("input %q", in.columns[i].Name), "this input is missing")
	}
	if len(raw) > 0 {
		return nil, badField("body", "the request has %d bytes after the last tensor", len(raw))
	}
	return records, nil
}

// columnValues splits an input tensor into one value per record.
func (in *instance) columnValues(t *inputTensor, raw []byte) (values []any, err error) {
	if in.kind == task.Arrays {
		return t.arrays(raw, in.column(t.Name).Shape)
	}
	if shape := in.Data().Input.Shape; in.kind == task.Image && t.Datatype != typeBytes {
		if t.Datatype != "UINT8" || len(t.Shape) == 0 || !slices.Equal(t.Shape[1:], shape) {
			return nil, fmt.Errorf("the tensor is %s %v; expected image files as BYTES, or pixels as UINT8 with the shape %v per record", t.Datatype, t.Shape, shape)
		}
		pixels, err := t.pixels(raw)
		for i := 0; err == nil && i < t.Shape[0]; i++ {
			size := len(pixels) / t.Shape[0]
			values = append(values, pixels[i*size:][:size])
		}
		return values, err
	}
	if n := len(t.Shape); n != 1 && (n != 2 || t.Shape[1] != 1) {
		return nil, fmt.Errorf("the tensor has the shape %v; expected one element per record, [N] or [N, 1]", t.Shape)
	}
	values, err = t.elements(raw)
	if c := in.column(t.Name); err != nil || c == nil || c.Type != "image" {
		return values, err
	}
	// In JSON, an image must be base64 or a data URL. A binary tensor may also hold the raw bytes of the file.
	for i, v := range values {
		text, _ := v.(string)
		file, ok := inlineFile(text)
		if !ok && raw == nil {
			return nil, fmt.Errorf("element %d is not an image file in base64 or as a data URL", i)
		} else if !ok {
			file = []byte(text)
		}
		values[i] = file
		if in.kind == task.Image {
			values[i] = dataset.ImageFile(file)
		}
	}
	return values, nil
}
