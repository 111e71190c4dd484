package web

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"github.com/lockstep-ml/lockstep/internal/search"
)

// maxExplained is the maximum number of training results from which hyperparameter importances are estimated. The time
// of the estimate grows with the cube of that number.
const maxExplained = 150

// importanceRequest asks for the importances of hyperparameters. It holds the values that some runs tried, and their results.
type importanceRequest struct {
	Fields []struct {
		Name   string `json:"name"`
		Values int    `json:"values"` // the number of values of a categorical hyperparameter; 0 if it is numeric
	} `json:"fields"`
	// Places has one row per result, with the value of each hyperparameter normalized to the range from 0 to 1.
	Places  [][]float64 `json:"places"`
	Results []float64   `json:"results"`
}

// importance responds with the estimated importance of each hyperparameter, given the settings and results of some
// runs.
func importance(w http.ResponseWriter, r *http.Request) {
	var of importanceRequest
	err := json.Unmarshal([]byte(r.FormValue("of")), &of)
	if err == nil {
		err = of.check()
	}
	if err != nil {
		refuse(w, http.StatusBadRequest, fmt.Errorf("of: %w", err))
		return
	}
	var s search.Search
	for _, f := range of.Fields {
		field := search.Field{Path: f.Name, To: 1}
		for i := range f.Values {
			field.Values = append(field.Values, i)
		}
		s.Fields = append(s.Fields, field)
	}
	answer(w, append([]search.Importance{}, s.Explain(of.Places, of.Results, 1)...))
}

func (s *importanceRequest) check() error {
	switch {
	case len(s.Places) != len(s.Results):
		return fmt.Errorf("%d places for %d results", len(s.Places), len(s.Results))
	case len(s.Results) > maxExplained || len(s.Fields) > maxExplained:
		return fmt.Errorf("%d results of %d fields: at most %d of each can be compared", len(s.Results), len(s.Fields), maxExplained)
	}
	for _, f := range s.Fields {
		if f.Values < 0 || f.Values > maxExplained {
			return fmt.Errorf("%s: cannot compare %d values", f.Name, f.Values)
		}
	}
	for _, at := range s.Places {
		if len(at) != len(s.Fields) {
			return errors.New("each result needs a place for each field")
		}
	}
	return nil
}
