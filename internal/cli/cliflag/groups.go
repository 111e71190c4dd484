package cliflag

import "github.com/lockstep-ml/lockstep/internal/userio/wrap"

// Groups returns the headings under which the help lists flags, in display order. It is used for the commands that
// accept a data file in place of a job file.
func Groups() []wrap.FlagGroup {
	return []wrap.FlagGroup{
		{Title: "Data", Flags: []string{"target COLUMN", "quantiles LEVELS", "anomalies", "test FILE", "split-group COLUMN", "split-time COLUMN", "data-root DIR"}},
		{Title: "Training", Flags: []string{"lr RATE", "batch-size N", "epochs N"}},
		{Title: "Pretrained models", Flags: []string{"model MODEL", "prompt-column KEY", "answer-column KEY", "text-encoder MODEL", "image-encoder MODEL"}},
		{Title: "Forecasts", Flags: []string{"time COLUMN", "horizon N", "by COLUMNS", "known COLUMNS", "period PERIOD", "combine HOW", "gaps HOW"}},
		{Title: "Recommendations", Flags: []string{"user COLUMN", "item COLUMN", "rating COLUMN"}},
		{Title: "Retrieval", Flags: []string{"corpus DIR", "qrels FILE", "retriever MODEL", "candidates N"}},
		{Title: "Machines", Flags: []string{"workers N", "threads N", "coordinators", "machines N", "adjust", "network RATE", "network-latency TIME"}},
		{Title: "Connection", Flags: []string{"upload WHEN", "reconnect-timeout TIME", "proxy", "tls-ca FILE", "tls-cert FILE", "tls-key FILE"}},
		{Title: "Interruptions", Flags: []string{"fresh", "unfinished", "checkpoint-dir DIR"}},
		{Title: "Output", Flags: []string{"out FILE", "watch", "json", "without-base", "runs DIR", "trace FILE"}},
		{Title: "General", Flags: []string{"set FIELD=VALUE", "config FILE", "help"}},
	}
}
