package web

import (
	"net/http"

	"github.com/lockstep-ml/lockstep/internal/search"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
)

// importances holds the importance of each hyperparameter of a search.
type importances struct {
	Fields []runs.Importance `json:"fields,omitempty"`
	// EstimatedFrom is the number of trials behind an estimate. It is 0 if Fields are what `lockstep tune` has printed.
	EstimatedFrom int `json:"estimated_from,omitempty"`
}

// importance responds with the importances that a search has recorded at its end, or else with an estimate.
func (s *server) importance(w http.ResponseWriter, r *http.Request) {
	trials, err := s.index.Trials(r.FormValue("search"))
	if err != nil {
		refuse(w, http.StatusInternalServerError, err)
		return
	}

	var found importances
	for _, run := range trials {
		if run.Trial.Importance != nil {
			found.Fields = run.Trial.Importance
		}
	}
	if found.Fields == nil {
		found.Fields, found.EstimatedFrom = search.EstimateImportances(trials)
	}

	for i, f := range found.Fields {
		found.Fields[i].Field = s.index.SettingName(f.Field)
	}
	answer(w, found)
}
