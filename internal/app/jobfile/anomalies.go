package jobfile

import (
	"errors"
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/app/usererr"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
)

// anomalyJob returns the automatic job of --anomalies.
func (f *File) anomalyJob() ([]byte, error) {
	a := f.Auto
	switch allowed := (Auto{Anomalies: true, Test: a.Test, Group: a.Group, SplitTime: a.SplitTime}); {
	case f.isImages():
		return nil, usererr.Usage(fmt.Errorf("--anomalies needs a table, but %s is a folder or an archive", f.Path))
	case a.Target != "":
		return nil, usererr.Usage(usererr.Hint(errors.New("--anomalies trains without a target"),
			"remove --target; "+remedy.Column(a.Target, "ignore")+" leaves that column out"))
	case !a.hasOnly(allowed):
		return nil, usererr.Usage(errors.New("--anomalies scores single rows; remove the flags for forecasts, quantiles, recommendations and encoders"))
	}
	return a.job(f.source()), nil
}
