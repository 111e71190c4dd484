package serve

import (
	"net/http"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/task"
	"github.com/lockstep-ml/lockstep/internal/task/answer"
	"github.com/lockstep-ml/lockstep/internal/task/tasks"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// maxChoices is the maximum number of categories that the /model endpoint lists for a column.
const maxChoices = 1000

// signature describes the inputs and outputs of a model.
type signature struct {
	kind    task.Input
	columns []column
	// optional lists the names of additional inputs that a request may include but does not have to.
	optional   []string
	outputs    []model.Output
	thresholds []threshold
	layout     answer.Layout // layout describes the fields of a prediction when the request sets no options.
}

// column is one input of a model.
type column struct {
	Name       string    `json:"name"`
	Type       string    `json:"type"`
	Categories []string  `json:"categories,omitempty"`
	Range      []float64 `json:"range,omitempty"` // Range is the minimum and maximum of a numeric column in the training set.
	Shape      []int     `json:"shape,omitempty"` // Shape is the shape of one record's value, if the input is an array.
}

func signatureOf(m *model.Model) signature {
	t := tasks.Of(m.Job())
	if t.Reads == task.Language {
		return signature{kind: t.Reads}
	}
	s, columns := signature{kind: t.Reads, outputs: m.Outputs(), layout: tasks.Layout(m, answer.Request{New: true})}, m.Data().Fit.Columns
	s.thresholds = thresholdsOf(m)
	if t.Columns != nil {
		columns = t.Columns(m)
	}
	if t.Optional != nil {
		s.optional = t.Optional(m.Job())
	}
	for _, c := range columns {
		in := column{Name: c.Name, Type: c.Type, Categories: c.Categories[:min(len(c.Categories), maxChoices)]}
		if c.Type == "number" && c.Low < c.High {
			in.Range = []float64{c.Low, c.High}
		}
		if t.Reads == task.Arrays {
			in.Shape = c.Shape
		}
		s.columns = append(s.columns, in)
	}
	return s
}

// column returns the input column with the given name, or nil if there is none.
func (s *signature) column(name string) *column {
	if i := slices.IndexFunc(s.columns, func(c column) bool { return c.Name == name }); i >= 0 {
		return &s.columns[i]
	}
	return nil
}

// readsOnly reports whether the model has exactly one input column, and that column has the given type.
func (s *signature) readsOnly(kind string) bool {
	return len(s.columns) == 1 && s.columns[0].Type == kind
}

// tagsWords reports whether the model is a token classifier.
func (s *signature) tagsWords() bool { return len(s.outputs) == 1 && s.outputs[0].Tags != nil }

// embeds reports whether the model computes text embeddings: it maps a single text to a vector, instead of predicting a
// target.
func (s *signature) embeds() bool {
	return s.readsOnly("text") && len(s.outputs) == 1 && s.outputs[0].Classes == nil && !s.tagsWords() && len(s.outputs[0].Columns) == 0
}

// describe handles requests to /model. The web UI builds its input form from the response.
func describe(c *call) error {
	m := c.model
	return c.reply(http.StatusOK, struct {
		Model      string      `json:"model"`
		SHA256     string      `json:"weights_sha256"`
		Kind       string      `json:"kind"`
		Chat       bool        `json:"chat,omitempty"`
		Inputs     []column    `json:"inputs,omitempty"`
		Thresholds []threshold `json:"thresholds,omitempty"`
	}{m.conf.Name, m.SHA256(), string(m.kind), m.Chats(), m.columns, m.thresholds})
}

// threshold is the probability at which a classifier starts to predict a class or a label.
type threshold struct {
	Class       string  `json:"class"`
	Probability float64 `json:"probability"`
}

// thresholdsOf returns the threshold of a binary classifier, or those of all labels of a multi-label classifier in the
// order of its values. It returns nil for other models.
func thresholdsOf(m *model.Model) (all []threshold) {
	if len(m.Outputs()) != 1 {
		return nil
	}
	if t := m.Threshold(); t != nil {
		return []threshold{{t.Name, t.Probability}}
	}
	for _, label := range m.Labels() {
		all = append(all, threshold{label.Name, label.Threshold})
	}
	return all
}

// checkModelPath is middleware that responds with 404 if the URL path specifies a different model name or version than
// the one being served.
func checkModelPath(next handler) handler {
	return func(c *call) error {
		if err := c.model.checkName(c.request.PathValue("name")); err != nil {
			return err
		}
		if version := c.request.PathValue("version"); version != "" && version != c.model.SHA256() {
			return refuse(http.StatusNotFound, "version", "there is no version %q; the model's only version is its hash, %s", version, c.model.SHA256())
		}
		return next(c)
	}
}

func (in *instance) checkName(name string) error {
	if name != "" && name != in.conf.Name {
		return refuse(http.StatusNotFound, "model", "there is no model %q; this server has only %q", name, in.conf.Name)
	}
	return nil
}
