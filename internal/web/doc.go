// Package web serves the web UI, which shows training curves, tables of runs and the state of the cluster in a browser.
//
// The web UI is plain HTML, CSS and JavaScript in the folder static. It is embedded in the program and loads nothing
// from other servers. It uses this JSON API:
//
//	GET  /api/runs                 a runs.Summary of each run, the newest first
//	GET  /api/runs?since=AT        only the runs that have changed since the response with this "at"
//	GET  /api/runs?limit=NUMBER    only the newest runs
//	GET  /api/runs/ID              one run with its epochs and events, and its job file
//	GET  /api/runs/ID/steps?after=STEP   the run's steps, as Curves
//	GET  /api/runs/ID/steps.csv    the run's steps, as stored in its file
//	GET  /api/runs/ID/model        the run's network, its data, and the error analysis of its model
//	GET  /api/compare?run=ID&run=ID      the settings and data in which runs differ
//	GET  /api/importance?search=ID the importance of each hyperparameter of a search
//	POST /api/runs/ID/delete       deletes the run; only without a cluster
//
// On a cluster it also has these routes:
//
//	GET  /api/nodes                coordinators, workers, and each user's usage
//	GET  /api/data                 named datasets
//	GET  /api/jobs/ID              whether the cluster has deleted the job
//	GET  /api/jobs/ID/model        the job's trained model file
//	POST /api/files/missing        which of the listed files must be uploaded
//	POST /api/files                receives the content of files (upload.go)
//	POST /api/files/room           checks that the cluster has disk space for an upload
//	POST /api/files/describe       the splits of an upload, and a job file for it
//	GET  /api/submissions/ID       the progress of a job that is not queued yet
//	POST /api/submissions/ID       lists a job as pending while its files are uploaded
//	POST /api/submissions/ID/withdraw    drops a pending job, or returns its ID if it is queued
//	POST /api/jobs                 checks or submits a job file
//	POST /api/jobs/ID/cancel, /api/jobs/ID/resume
//
// A browser runs the code of any site that the user visits, so the server checks that requests come from the same
// origin (guard.go). access.go decides who may use a web UI that other machines can reach.
package web
