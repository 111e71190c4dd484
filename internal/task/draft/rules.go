package draft

// LeavesReadingOpen reports whether default fields that change how labels or images are read may be added to the job.
// It returns false for a job that continues a model, because that job inherits those fields.
func (d *Draft) LeavesReadingOpen() bool { return d.Start.Weights == "" && d.MayUseNewFields() }

// IsOneLine reports whether the job still has "model: auto", and either was created without a job file or sets
// model.auto.one_line. Such a job gets additional defaults.
func (d *Draft) IsOneLine() bool { return d.Auto != nil && d.Auto.OneLine }
