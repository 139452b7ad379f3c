module stead

go 1.24
