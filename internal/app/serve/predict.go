package serve

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/format/imagefile"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
)

// predictResponse is the answer of /predict.
type predictResponse struct {
	Model       string   `json:"model"`
	SHA256      string   `json:"weights_sha256"`
	Error       string   `json:"error,omitempty"` // that of the first bad record
	Predictions []any    `json:"predictions"`
	Warnings    []string `json:"warnings,omitempty"`
}

// predict answers /predict. A bad record makes the status 422; the others are still predicted.
func (s *Server) predict(c *call) error {
	keep, top, err := predictOptions(c.request.URL)
	if err != nil {
		return err
	}
	r, err := c.model.apply(c.request.Context(), func() (input, error) {
		input, err := c.model.parse(c.request.Header.Get("Content-Type"), c.body)
		if input.keep = keep; err == nil {
			err = c.model.checkKept(input)
		}
		return input, err
	})
	if err != nil {
		return err
	}
	out, status := predictResponse{Model: s.conf.Name, SHA256: c.model.SHA256(), Predictions: make([]any, 0, len(r.predictions))}, http.StatusOK
	var warnings dataset.WarningLog
	for i, p := range r.predictions {
		var bad error
		if r.errors[i] != nil {
			bad = r.errors[i]
		}
		out.Predictions = append(out.Predictions, s.conf.View(c.model.Model, p, bad, keep, top)...)
		warnings.Add(p.Warnings...)
	}
	for _, w := range warnings.Warnings() {
		_, message := w.FieldPath()
		out.Warnings = append(out.Warnings, message)
	}
	if err := r.invalid(""); err != nil {
		out.Error, status = err.Error(), http.StatusUnprocessableEntity
	}
	return c.reply(status, out)
}

// maxKept bounds the columns that a request may have copied into each prediction.
const maxKept = 32

// predictOptions parses the query, whose parameters mean what the flags of `lockstep predict` do.
func predictOptions(u *url.URL) (keep []string, top int, err error) {
	for name, values := range u.Query() {
		switch last := values[len(values)-1]; {
		case name == "keep":
			if keep = strings.Split(strings.Join(values, ","), ","); len(keep) > maxKept {
				return nil, 0, badField("keep", "names %d columns; expected at most %d", len(keep), maxKept)
			}
		case name != "top":
			return nil, 0, badField(name, "is not a query parameter; expected top or keep")
		case last == "all":
			top = math.MaxInt
		default:
			if top, err = strconv.Atoi(last); err != nil || top < 1 {
				return nil, 0, badField("top", "is %q; expected a number of classes, at least 1, or all", last)
			}
		}
	}
	return keep, top, nil
}

// checkKept refuses to keep a column that no record has. The reader of tables does so itself.
func (s *signature) checkKept(in input) error {
	for _, name := range in.keep {
		has := func(record any) bool {
			row, _ := record.(map[string]any)
			_, inRow := row[name]
			_, isText := record.(string)
			return inRow || isText && s.column(name) != nil
		}
		if len(in.values) > 0 && !slices.ContainsFunc(in.values, has) {
			return badField("keep", "no record has the column %.100q", name)
		}
	}
	return nil
}

// parse recognizes JSON, CSV or an image. It goes mostly by the content, because curl calls
// everything a form.
func (s *signature) parse(contentType string, body []byte) (input, error) {
	text := bytes.TrimLeft(bytes.TrimPrefix(body, []byte("\ufeff")), " \t\r\n")
	isCSV := strings.HasPrefix(contentType, "text/csv")
	switch {
	case len(text) == 0:
		return input{}, badField("body", "is empty; send a JSON array of records, CSV or an image")
	case strings.HasPrefix(contentType, "multipart/"):
		return input{}, refuse(http.StatusUnsupportedMediaType, "Content-Type", "is a multipart form; send the file itself as the body, as curl --data-binary @FILE does")
	case strings.HasPrefix(contentType, "application/json"), !isCSV && (text[0] == '[' || text[0] == '{'):
		return s.parseJSON(body)
	case s.kind == kindImage:
		return input{values: []any{dataset.ImageFile(body)}}, nil
	case s.readsOnly("image") && imagefile.Readable(body):
		return input{values: []any{map[string]any{s.columns[0].Name: body}}}, nil
	case isBinary(body):
		return input{}, refuse(http.StatusUnsupportedMediaType, "body", "is not text, but the model reads a table; send uncompressed CSV or JSON")
	}
	return input{table: body}, nil
}

// isBinary reports whether a body is an image, or a compressed file, whose size when unpacked has no limit.
// It goes by control characters: the signatures of file types also match columns such as BMI.
func isBinary(body []byte) bool {
	head := string(body[:min(len(body), 512)])
	if strings.HasPrefix(head, "\xff\xfe") || strings.HasPrefix(head, "\xfe\xff") { // UTF-16
		return false
	}
	return strings.HasPrefix(head, "\x28\xb5\x2f\xfd") || // zstd
		strings.ContainsFunc(head, func(r rune) bool { return r < ' ' && !strings.ContainsRune("\t\n\v\f\r\x1a\x1b", r) })
}

// parseJSON parses an array of records, or a single one.
func (s *signature) parseJSON(body []byte) (input, error) {
	var document any
	if err := decodeJSON(body, &document); err != nil {
		return input{}, err
	}
	records, ok := document.([]any)
	if !ok {
		records = []any{document}
	}
	for i, record := range records {
		row, isObject := record.(map[string]any)
		_, isText := record.(string)
		switch {
		case s.kind == kindImage:
			if isObject {
				record = row["image"]
			}
			text, _ := record.(string)
			file, ok := inlineFile(text)
			if !ok {
				return input{}, badField(fmt.Sprintf("record %d", i), "expected an image file in base64 or as a data URL")
			}
			records[i] = dataset.ImageFile(file)
		case !isObject && !(isText && s.readsOnly("text")):
			return input{}, badField(fmt.Sprintf("record %d", i), "expected an object with the columns %s", s.names())
		}
	}
	return input{values: records}, nil
}

// inlineFile decodes base64 or a data URL.
func inlineFile(text string) (file []byte, ok bool) {
	if _, data, ok := strings.Cut(text, ";base64,"); ok {
		text = data
	}
	file, err := base64.StdEncoding.DecodeString(text)
	return file, err == nil && len(file) > 0
}

// names lists the columns for a message.
func (s *signature) names() string {
	names := make([]string, len(s.columns))
	for i, c := range s.columns {
		names[i] = c.Name
	}
	return strings.Join(names, ", ")
}
