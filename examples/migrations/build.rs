//! The macros of sqlx and diesel embed the migrations, so a new file needs a new build.

fn main() {
    println!("cargo:rerun-if-changed=migrations");
    println!("cargo:rerun-if-changed=diesel");
    println!("cargo:rerun-if-changed=tenants");
}
