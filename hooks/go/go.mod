module suture/hooks

go 1.19
