// Included by each target that repeats tests.

macro_rules! ten {
    ($($test:tt)*) => {
        mod a { $($test)* }
        mod b { $($test)* }
        mod c { $($test)* }
        mod d { $($test)* }
        mod e { $($test)* }
        mod f { $($test)* }
        mod g { $($test)* }
        mod h { $($test)* }
        mod i { $($test)* }
        mod j { $($test)* }
    };
}
