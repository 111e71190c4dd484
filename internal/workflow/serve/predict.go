package serve

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/rules"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/format/imagefile"
	"github.com/lockstep-ml/lockstep/internal/format/textfile"
	"github.com/lockstep-ml/lockstep/internal/task"
	"github.com/lockstep-ml/lockstep/internal/task/answer"
	"github.com/lockstep-ml/lockstep/internal/task/tasks"
)

// predictResponse is the response body of /predict.
type predictResponse struct {
	Model       string   `json:"model"`
	SHA256      string   `json:"weights_sha256"`
	Error       string   `json:"error,omitempty"` // Error describes the first invalid record, if there is one.
	Predictions []any    `json:"predictions"`
	Warnings    []string `json:"warnings,omitempty"`
}

// predict handles requests to /predict. If a record is invalid, the status is 422, but the other records are still
// predicted.
func (s *Server) predict(c *call) error {
	keep, top, err := predictOptions(c.request.URL)
	if err != nil {
		return err
	}
	layout := c.model.layout
	if top > 0 || keep != nil {
		layout = tasks.Layout(c.model, answer.Request{Keep: keep, Top: top, New: true})
	}
	if layout.MaxTop > 0 && top > layout.MaxTop {
		return badField("top", "the value is more than %s can return; expected 1 to %d", layout.Noun, layout.MaxTop)
	}
	single := false
	r, err := c.model.apply(c.request.Context(), func() (input, error) {
		input, err := c.model.parse(c.request.Header.Get("Content-Type"), c.body)
		input.keep, single = keep, input.single
		if err == nil {
			err = c.model.checkKept(input)
		}
		return input, err
	})
	if err != nil {
		return err
	}
	if single && len(r.errors) == 1 && r.errors[0] != nil {
		r.errors[0].HasRecord = false
	}

	out, status := predictResponse{Model: s.conf.Name, SHA256: c.model.SHA256(), Predictions: make([]any, 0, len(r.predictions))}, http.StatusOK
	out.Warnings = r.warnings("")
	fields := answer.Only(answer.JSON, layout.Fields)
	for i := range r.predictions {
		var bad error
		if r.errors[i] != nil {
			bad = r.errors[i]
		}
		for _, row := range layout.Rows(answer.JSON, &r.predictions[i], bad) {
			out.Predictions = append(out.Predictions, answer.Object{Fields: fields, Row: row})
		}
	}
	if err := r.invalid(""); err != nil {
		out.Error, status = err.Error(), http.StatusUnprocessableEntity
	}
	return c.reply(status, out)
}

// maxKept is the maximum number of input columns that a client can have copied into each prediction, with the query
// parameter "keep".
const maxKept = 32

// predictOptions parses the query parameters "keep" and "top". They have the same meaning as the flags --keep and --top
// of `lockstep predict`.
func predictOptions(u *url.URL) (keep []string, top int, err error) {
	for name, values := range u.Query() {
		switch last := values[len(values)-1]; {
		case name == "keep":
			keep = strings.Split(strings.Join(values, ","), ",")
			if len(keep) > maxKept {
				return nil, 0, badField("keep", "the request names %d columns; expected at most %d", len(keep), maxKept)
			}
		case name != "top":
			return nil, 0, badField(name, "this is not a known query parameter; expected top or keep")
		case last == "all":
			top = math.MaxInt
		default:
			top, err = strconv.Atoi(last)
			if err != nil || top < 1 {
				return nil, 0, badField("top", "%q is not valid; expected a number of classes, at least 1, or all", last)
			}
		}
	}
	return keep, top, nil
}

// checkKept returns an error if the query parameter "keep" lists a column that no record has. It skips records that
// arrive as the text of a table, because the table reader makes the same check itself.
func (in *instance) checkKept(given input) error {
	for _, name := range given.keep {
		has := func(record any) bool {
			text, ok := record.(json.RawMessage)
			if ok {
				record = nil
				_ = decodeJSON(text, &record) // Ignore the error: the record has already been parsed as valid JSON.
			}
			row, _ := record.(map[string]any)
			_, inRow := row[name]
			if !inRow && rules.Version(in.Job().Data.Rules()).MembersAreColumns() {
				_, inRow = textfile.Flatten(row, text)[name]
			}
			_, isText := record.(string)
			return inRow || isText && in.column(name) != nil
		}
		if len(given.values) > 0 && !slices.ContainsFunc(given.values, has) {
			return badField("keep", "no record has the column %.100q", name)
		}
	}
	return nil
}

// parse detects whether a request body is JSON, CSV or an image, and returns its records. It relies mostly on the
// content instead of the Content-Type header, because curl labels every body as a form by default.
func (in *instance) parse(contentType string, body []byte) (input, error) {
	text := bytes.TrimLeft(withoutBOM(body), " \t\r\n")
	isCSV := strings.HasPrefix(contentType, "text/csv")
	switch {
	case len(text) == 0:
		return input{}, badField("body", "the request is empty; send a JSON array of records, CSV or an image")
	case strings.HasPrefix(contentType, "multipart/"):
		return input{}, refuse(http.StatusUnsupportedMediaType, "Content-Type", "a multipart form is not supported; send the file itself as the body, as curl --data-binary @FILE does")
	case strings.HasPrefix(contentType, "application/json"), !isCSV && (text[0] == '[' || text[0] == '{'):
		return in.parseJSON(body, bytes.HasPrefix(text, []byte("[")))
	case in.kind == task.Arrays:
		return input{}, refuse(http.StatusUnsupportedMediaType, "body", "the request is not JSON, but the model reads arrays; send a JSON array of objects with nested lists for %s", in.names())
	case in.kind == task.Image:
		return input{values: []any{dataset.ImageFile(body)}}, nil
	case in.readsOnly("image") && imagefile.Readable(body):
		return input{values: []any{map[string]any{in.columns[0].Name: body}}}, nil
	case isBinary(body):
		return input{}, refuse(http.StatusUnsupportedMediaType, "body", "the request is not text, but the model reads a table; send uncompressed CSV or JSON")
	}
	return input{table: body}, nil
}

// isBinary reports whether a body is binary data, such as an image or a compressed file. Compressed files must be
// rejected because their decompressed size is unbounded.
//
// It looks for control characters instead of magic numbers, because those would also match a CSV header that starts
// with a column such as "BMI".
func isBinary(body []byte) bool {
	head := string(body[:min(len(body), 512)])
	// UTF-16 text contains zero bytes, so recognize it by its byte order mark.
	if strings.HasPrefix(head, "\xff\xfe") || strings.HasPrefix(head, "\xfe\xff") {
		return false
	}
	return strings.HasPrefix(head, "\x28\xb5\x2f\xfd") || // zstd's magic number
		strings.ContainsFunc(head, func(r rune) bool { return r < ' ' && !strings.ContainsRune("\t\n\v\f\r\x1a\x1b", r) })
}

// parseJSON parses a body that holds either an array of records or a single record. Table rows are kept as raw JSON
// until they are encoded.
func (in *instance) parseJSON(body []byte, isArray bool) (_ input, err error) {
	// Accept the NaN and Infinity that Python writes, except in arrays, which cannot have missing values.
	if in.kind != task.Arrays {
		body = textfile.StandardJSON(body)
	}

	texts := make([]json.RawMessage, 1)
	switch {
	case !isArray:
		err = decodeJSON(body, &texts[0])
	case countValues(body, 1) > in.conf.Records:
		err = in.tooMany()
	default:
		err = decodeJSON(body, &texts)
	}
	records := make([]any, len(texts))
	for i := 0; err == nil && i < len(texts); i++ {
		field := "record"
		if isArray {
			field = fmt.Sprintf("record %d", i)
		}
		records[i], err = in.record(field, texts[i])
	}
	return input{values: records, single: !isArray}, err
}

// record validates the structure of one JSON record, and converts it to the form that dataset.Values accepts.
func (in *instance) record(field string, text json.RawMessage) (any, error) {
	if err := checkValues(field, text, anyDepth, maxValues+len(in.columns)+in.arrayValues()); err != nil {
		return nil, err
	}
	if in.kind == task.Arrays {
		return text, nil
	}
	if in.kind != task.Image {
		if text[0] != '{' && (text[0] != '"' || !in.readsOnly("text")) && (text[0] != '[' || !in.tagsWords()) {
			return nil, badField(field, "expected an object with the columns %s", in.names())
		}
		return text, nil
	}
	var object struct{ Image string }
	into := any(&object.Image)
	if text[0] == '{' {
		into = &object
	}
	_ = json.Unmarshal(text, into) // Ignore the error: any other JSON value leaves the image empty, which is reported below.
	file, ok := inlineFile(object.Image)
	if !ok {
		return nil, badField(field, "expected an image file in base64 or as a data URL")
	}
	return dataset.ImageFile(file), nil
}

// inlineFile decodes base64 or a data URL.
func inlineFile(text string) (file []byte, ok bool) {
	if _, data, ok := strings.Cut(text, ";base64,"); ok {
		text = data
	}
	file, err := base64.StdEncoding.DecodeString(text)
	return file, err == nil && len(file) > 0
}

// names returns the model's input column names, separated by commas, for use in error messages.
func (s *signature) names() string {
	names := make([]string, len(s.columns))
	for i, c := range s.columns {
		names[i] = c.Name
	}
	return strings.Join(names, ", ")
}
