// Package web serves the web UI that shows runs in a browser: curves, tables and the cluster.
//
// The web UI is plain HTML, CSS and JavaScript in the folder static, embedded in the program, and
// loads nothing from elsewhere. It reads JSON:
//
//	GET  /api/runs                 a runs.Summary of each run, the newest first
//	GET  /api/runs?since=AT        only those that have changed since the answer with this "at"
//	GET  /api/runs?limit=NUMBER    only the newest
//	GET  /api/runs/ID              one run with its epochs and events, and its job file
//	GET  /api/runs/ID/steps?after=STEP   Curves of its steps
//	GET  /api/runs/ID/steps.csv    the same as the run's file has them
//	GET  /api/runs/ID/model        its network, its data, and how its model behaves
//	GET  /api/compare?run=ID&run=ID      the settings in which runs differ
//	GET  /api/importance?of=JSON   the importance of each hyperparameter
//	POST /api/runs/ID/delete       deletes it; only without a cluster
//
// and on a cluster
//
//	GET  /api/nodes                coordinators, workers, and what each user takes of them
//	GET  /api/data                 named datasets
//	GET  /api/jobs/ID/model        the file with its trained model
//	POST /api/files/missing        which of some files must be uploaded
//	POST /api/files                takes their content (upload.go)
//	POST /api/jobs                 checks or submits a job file
//	POST /api/jobs/ID/cancel, /api/jobs/ID/resume
//
// A browser runs code of any site the user visits, so the server checks that requests come from
// the same origin (guard.go). access.go decides who may use a web UI that other machines can reach.
package web
