package serve

import "github.com/lockstep-ml/lockstep/pkg/model"

// anomalyTensors are the outputs of a model that finds anomalies: the score of each row, and its most unusual column.
func anomalyTensors() []outputTensor {
	return []outputTensor{
		{tensor{Name: "score", Datatype: typeFloat, Shape: []int{-1}}, func(data []any, p *model.Prediction) []any {
			return append(data, p.Anomaly.Score)
		}},
		{tensor{Name: "column", Datatype: typeBytes, Shape: []int{-1}}, func(data []any, p *model.Prediction) []any {
			if len(p.Anomaly.Columns) == 0 {
				return append(data, "")
			}
			return append(data, p.Anomaly.Columns[0].Name)
		}},
	}
}
