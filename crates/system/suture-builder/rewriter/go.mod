module suture/rewriter

go 1.19
