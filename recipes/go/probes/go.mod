module example.org/probes

go 1.24

require golang.org/x/net v0.16.0
