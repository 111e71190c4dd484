"""Prints the runs that MLflow finds in a folder: MLFLOW_ALLOW_FILE_STORE=true python mlflow_runs.py DIR.

Needs the package mlflow-skinny. For the folder of `lockstep runs export --mlflow DIR` it prints each
run with its last metrics, the number of its settings, and the number of values of the training loss.
"""

import pathlib
import sys

from mlflow.tracking import MlflowClient

client = MlflowClient(pathlib.Path(sys.argv[1]).absolute().as_uri())
for experiment in client.search_experiments():
    for run in client.search_runs([experiment.experiment_id]):
        history = client.get_metric_history(run.info.run_id, "train/loss")
        print(experiment.name, run.info.run_name, run.info.status, run.data.metrics, len(run.data.params), len(history))
