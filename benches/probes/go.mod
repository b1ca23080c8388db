module probes

go 1.27
